package api_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
)

// TestOverlappingSelectors checks that many overlapping selectors return each series once.
func TestOverlappingSelectors(t *testing.T) {
	const series = 40
	s, params := querytest.New(), url.Values{}
	for i := range series {
		key := model.AppendKey(nil, labels.FromStrings("__name__", "m", "i", fmt.Sprint("value", i)))
		b := &model.Batch{Series: []model.BatchSeries{{Key: key, To: 1}}, T: []int64{time.Now().UnixMilli()}, V: []float64{1}}
		if _, err := s.Append(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		params.Add("match[]", fmt.Sprintf(`m{i=~"value%d|value%d"}`, i, i/2))
	}
	e, err := query.New(s, nil)
	if err != nil {
		t.Fatal(err)
	}
	a := api.New(s, e, nil)
	defer a.Close()
	for _, path := range []string{"/api/v1/series", "/api/v1/export", "/api/v1/label/i/values", "/federate"} {
		var rc fasthttp.RequestCtx
		rc.Request.SetRequestURI(path + "?" + params.Encode())
		serve(&rc, a)
		body := string(rc.Response.Body())
		for i := range series {
			if n := strings.Count(body, fmt.Sprintf(`"value%d"`, i)); n != 1 || rc.Response.StatusCode() != http.StatusOK {
				t.Fatalf("%s: series %d occurs %d times in %s", path, i, n, body)
			}
		}
	}
}
