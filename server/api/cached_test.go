package api_test

import (
	"context"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// revisedStore reports that everything has changed after each write.
type revisedStore struct {
	*querytest.Store
	revision uint64
}

func (s *revisedStore) Changes(_ context.Context, req *model.ChangesRequest) *model.Changes {
	c := &model.Changes{Revision: model.Revision{s.revision}}
	if len(req.Since) == 0 || req.Since[0] != s.revision {
		c.Times = []model.TimeRange{req.Within}
	}
	return c
}

func (s *revisedStore) write(t *testing.T, instance string, v float64) {
	key := model.AppendKey(nil, labels.FromStrings("__name__", "m", "instance", instance))
	_, err := s.Append(t.Context(), &model.Batch{T: []int64{0}, V: []float64{v}, Series: []model.BatchSeries{{Key: key, To: 1}}})
	require.NoError(t, err)
	s.revision++
}

// warningNode reports the same omissions for every read.
type warningNode struct {
	topology.Standalone
	warnings *[]string
}

func (n warningNode) Warnings(context.Context) []string { return *n.warnings }

// A cached response is sent only to requests that would otherwise get the same bytes.
func TestCachedResponses(t *testing.T) {
	s := &revisedStore{Store: querytest.New()}
	e, err := query.New(s, &query.Options{CacheBytes: 1 << 20})
	require.NoError(t, err)
	var warnings []string
	a := api.New(s, e, &api.Options{GzipMinBytes: 1, Node: warningNode{warnings: &warnings}})
	request := func(params, accept string) string {
		var rc fasthttp.RequestCtx
		rc.Request.SetRequestURI("/api/v1/query_range?query=m&start=0&step=15&" + params)
		rc.Request.Header.Set("Accept-Encoding", accept)
		serve(&rc, a)
		require.Equal(t, fasthttp.StatusOK, rc.Response.StatusCode())
		if accept == "" {
			return string(rc.Response.Body())
		}
		require.Equal(t, "gzip", string(rc.Response.Header.ContentEncoding()))
		return string(unpacked(t, rc.Response.Body()))
	}
	check := func(params string) {
		t.Helper()
		want := request(params+"&nocache=1", "")
		for _, accept := range []string{"gzip", "gzip", "gzip", ""} {
			got := request(params, accept)
			require.Equal(t, want, got, params)
		}
	}

	s.write(t, "a", 1)
	request("end=120", "gzip")
	withoutResponse := e.CacheStats().Bytes
	check("end=120")
	require.Greater(t, e.CacheStats().Bytes, withoutResponse)

	s.write(t, "b", 2)
	for _, params := range []string{"end=120", "end=60", "end=120&limit=1", "end=120&format=csv"} {
		check(params)
		check("end=120")
	}
	traced := request("end=120&trace=1", "gzip")
	require.Contains(t, traced, `"trace":`)
	warnings = []string{"a shard is missing"}
	check("end=120")
	warnings = nil
	check("end=120")
}
