package migrate

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

func TestCompareSeries(t *testing.T) {
	read := func(text string) (list []client.Series) {
		t.Helper()
		require.NoError(t, json.Unmarshal([]byte(text), &list))
		return list
	}
	got := read(`[{"metric":{"a":"1","site":"x"},"values":[[1,"1"],[2,"2.0000000000000004"],[3,"NaN"]]},
		{"metric":{"a":"2"},"values":[[1,"5"]]},
		{"metric":{"a":"4"},"values":[[1,"+Inf"],[2,"100"]]},
		{"metric":{"a":"5"},"histograms":[[1,{"count":"3","sum":"1.5","buckets":[[0,"1","2","3"]]}]]}]`)
	want := read(`[{"metric":{"a":"1"},"values":[[1,"1"],[2,"2"],[3,"NaN"]]},
		{"metric":{"a":"3"},"values":[[1,"6"],[2,"7"]]},
		{"metric":{"a":"4"},"values":[[1,"5"],[2,"101"],[3,"1"]]},
		{"metric":{"a":"5"},"histograms":[[1,{"count":"3","sum":"1.5000000000000002","buckets":[[0,"1","2","3"]]}]]}]`)
	const first = "1970-01-01T00:00:01.000Z"
	rest := []difference{
		{Kind: kindMore, Series: `{a="2"}`, Time: first, Got: "5", Points: 1, Of: 1},
		{Kind: kindMissing, Series: `{a="3"}`, Time: first, Want: "6", Points: 2, Of: 2},
	}
	require.Equal(t, append(rest, difference{Kind: kindValue, Series: `{a="4"}`, Time: first, Got: "+Inf", Want: "5", Points: 3, Of: 3}), compareSeries(got, want, []string{"site"}, lastBits))
	require.Equal(t, append(rest, difference{Kind: kindValue, Series: `{a="4"}`, Time: first, Got: "+Inf", Want: "5", Points: 2, Of: 3}), compareSeries(got, want, []string{"site"}, 0.01))
	exact := compareSeries(got, want, []string{"site"}, 0)
	require.Len(t, exact, 5)
	require.Equal(t, difference{Kind: kindValue, Series: `{a="1"}`, Time: "1970-01-01T00:00:02.000Z", Got: "2.0000000000000004", Want: "2", Points: 1, Of: 3}, exact[0])
}

// answering is a server whose answers to queries and other paths are given.
func answering(t *testing.T, answers map[string]string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := r.URL.Path
		if q := r.FormValue("query"); q != "" {
			key = q
		}
		text, ok := answers[key]
		if !ok {
			w.WriteHeader(http.StatusUnprocessableEntity)
			fmt.Fprintf(w, `{"status":"error","errorType":"execution","error":"no %s"}`, strings.ReplaceAll(key, `"`, "'"))
			return
		}
		fmt.Fprintf(w, `{"status":"success","data":%s}`, text)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// compareQueries returns the standard output of a comparison.
func compareQueries(t *testing.T, tested, reference string, o CompareOptions) (string, error) {
	o.Tested = &client.Client{URL: tested}
	o.Reference = &client.Client{URL: reference}
	o.Times = client.QueryTimes{Range: "1h", Step: "1m"}
	var out strings.Builder
	err := CompareQueries(t.Context(), Console{Out: &out, Err: io.Discard}, o)
	return out.String(), err
}

// TestCompare compares the expressions of rules, and those of a dashboard with the values of its variables.
//
//tier:long
func TestCompare(t *testing.T) {
	result := func(v string) string {
		return `{"resultType":"matrix","result":[{"metric":{"job":"x"},"values":[[1,"` + v + `"]]}]}`
	}
	there := answering(t, map[string]string{
		"/api/v1/rules":            `{"groups":[{"name":"g","file":"f","rules":[{"name":"r","query":"up"},{"name":"s","query":"sum(up)"},{"name":"e","query":"only_there"}]}]}`,
		"/api/v1/status/config":    `{"yaml":"global: {external_labels: {site: here}}"}`,
		"/api/v1/label/job/values": `["first","second"]`,
		"up":                       result("1"), "sum(up)": result("3"), "only_there": result("1"), `up{job="first",a=~".*"}[5m]`: result("7"),
		`last_over_time({__name__="up"}[1h])`: result("1"),
	})
	here := answering(t, map[string]string{"up": result("1"), "sum(up)": result("3.0000000000000004"), `up{job="first",a=~".*"}[5m]`: result("8")})
	board := filepath.Join(t.TempDir(), "board.json")
	require.NoError(t, os.WriteFile(board, []byte(`{"title":"b","templating":{"list":[
		{"name":"job","type":"query","datasource":{"type":"prometheus"},"query":"label_values(up, job)"},
		{"name":"a","type":"query","multi":true,"datasource":{"type":"prometheus"},"query":"label_values(up, a)"}]},
		"panels":[{"type":"timeseries","title":"P","datasource":{"type":"prometheus"},"targets":[{"refId":"A","expr":"up{job=\"$job\",a=~\"$a\"}[5m]"}]}]}`), 0o600))
	text, err := compareQueries(t, here, there, CompareOptions{JSON: true, Files: []string{board}})
	require.ErrorContains(t, err, "2 of 4 expressions")
	var got compared
	require.NoError(t, json.Unmarshal([]byte(text), &got))
	require.Len(t, got.Differ, 2, text)
	require.Equal(t, comparison{Where: board + ": panel P", Query: `up{job="first",a=~".*"}[5m]`, Differences: []difference{
		{Kind: kindValue, Series: `{job="x"}`, Time: "1970-01-01T00:00:01.000Z", Got: "8", Want: "7", Points: 1, Of: 1}}}, got.Differ[0])
	require.Equal(t, "f: group g: e", got.Differ[1].Where)
	require.Contains(t, got.Differ[1].Differences[0].Got, "no only_there")

	out, err := compareQueries(t, there, there, CompareOptions{})
	require.NoError(t, err, out)
	require.Contains(t, out, "3 expressions: 3 match")

	away := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer away.Close()
	out, err = compareQueries(t, away.URL, there, CompareOptions{})
	require.Error(t, err)
	require.NotContains(t, out, "expressions") // An unreachable server is not a difference.
}
