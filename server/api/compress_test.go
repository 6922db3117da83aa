package api_test

import (
	"bytes"
	"strconv"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
)

func TestResponsesAreCompressedInPieces(t *testing.T) {
	store := storeWith(t, 3, 3000, func(i int) []string { return []string{"__name__", "m", "i", string(rune('a' + i))} })
	a := newAPI(t, store, &api.Options{MaxResponseBytes: 90_000})
	const uri = "/api/v1/query_range?query=m&start=1&step=1&end="
	for _, end := range []string{"2400", "32", "65", "3000", "2400"} {
		want := &begin(t, a, nil, "GET", uri+end, "").Response
		got := &begin(t, a, nil, "GET", uri+end, "gzip").Response
		require.Equal(t, end == "3000", got.StatusCode() == 422, "only the longest range exceeds the limit, after its first piece")
		body, err := got.BodyUncompressed()
		require.NoError(t, err, end)
		require.True(t, bytes.Equal(want.Body(), body), "the response up to %s is the same with and without gzip", end)
	}
}

func TestExportIsCompressed(t *testing.T) {
	store := querytest.New()
	for i := range 3 {
		appendNoise(t, store, labels.FromStrings("__name__", "m", "i", strconv.Itoa(i)), 1+5000*i)
	}
	a := newAPI(t, store, &api.Options{})

	for _, params := range []string{"match[]=m", "match[]=m&max_rows_per_line=10", "match[]=m&format=csv", "match[]=none"} {
		want := &begin(t, a, nil, "GET", "/api/v1/export?"+params, "").Response
		got := &begin(t, a, nil, "GET", "/api/v1/export?"+params, "gzip").Response
		require.Empty(t, want.Header.ContentEncoding(), params)
		require.Equal(t, "gzip", string(got.Header.ContentEncoding()), params)
		require.Equal(t, "Accept-Encoding", string(got.Header.Peek("Vary")), params)

		body, err := got.BodyUncompressed()
		require.NoError(t, err, params)
		require.True(t, bytes.Equal(want.Body(), body), params)
	}

	disabled := newAPI(t, store, &api.Options{GzipMinBytes: -1})
	require.Empty(t, begin(t, disabled, nil, "GET", "/api/v1/export?match[]=m", "gzip").Response.Header.ContentEncoding())
}
