package remotedata

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/shard/model"
)

const matrixResponse = `{"status":"success","data":{"resultType":"matrix","result":[{"metric":{"__name__":"a"},
	"values":[[0.999,"7"],[1.001,"1.5"]],"histograms":[[2,{"count":"3","sum":"4"}]]}]}}`

func TestQueriesAreTheLastResort(t *testing.T) {
	var lastQuery string
	mux := http.NewServeMux()
	mux.HandleFunc("/api/v1/series", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"data":[{}]}`) })
	mux.HandleFunc("/api/v1/query", func(w http.ResponseWriter, r *http.Request) {
		lastQuery = r.FormValue("query") + " at " + r.FormValue("time")
		fmt.Fprint(w, matrixResponse)
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	_, err := Open(t.Context(), &Options{Client: &client.Client{URL: server.URL}, MaxT: hour})
	require.ErrorIs(t, err, ErrNoWay, "an import must not lose stale markers and buckets")

	s, err := Open(t.Context(), &Options{Client: &client.Client{URL: server.URL}, MaxT: hour, AllowQueries: true})
	require.NoError(t, err)
	require.True(t, s.UsesQueries())
	require.Equal(t, []model.TimeRange{{MinT: 0, MaxT: hour}}, s.Ranges())
	var got string
	require.NoError(t, s.Read(t.Context(), 1000, 2500, func(b *model.Batch) error {
		got += fmt.Sprint(model.KeyLabels(b.Series[0].Key), b.T, b.V, b.Hist[0].T, b.Hist[0].FH.Count)
		return nil
	}))
	require.Equal(t, `{__name__="a"} [1001] [1.5] 2000 3`, got)
	require.Equal(t, `{__name__!=""}[1501ms] offset 500ms at 3`, lastQuery)
}

func FuzzMatrix(f *testing.F) {
	f.Add([]byte(matrixResponse))
	f.Fuzz(func(t *testing.T, response []byte) {
		_ = readMatrix(bytes.NewReader(response), func(b *model.Batch) error {
			require.NoError(t, b.CheckSeries(0))
			return nil
		})
	})
}
