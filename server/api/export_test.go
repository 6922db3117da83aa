package api_test

import (
	"bytes"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// TestExport: what is exported reads back as it is stored, each series once.
func TestExport(t *testing.T) {
	f := newFixture(t, nil)
	resp, body := f.ours(t, call{"GET", "export?start=1000&end=1015&match[]=odd&match[]={k=~%22.%2Binf%22}&match[]=lat", ""}.request(t))
	var got []string
	samples := 0
	if err := ingest.ParseJSONLines(bytes.NewReader(body), func(b *model.Batch) error {
		for _, s := range b.Series {
			got = append(got, string(model.KeyValue(s.Key, "__name__"))+string(model.KeyValue(s.Key, "k")))
		}
		samples += len(b.T) + len(b.Hist)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if want := []string{"oddhuge", "oddinf", "oddnan", "oddnegzero", "oddninf", "oddtiny", "lat"}; resp.StatusCode != 200 || !slices.Equal(got, want) || samples != 7 {
		t.Errorf("%s: got %d samples of %q", resp.Status, samples, got)
	}
	for path, want := range map[string]string{"export": "no match[]", "export?match[]=up{": "match[]", "export?match[]=up&start=x": "start", "export?match[]=up&format=xml": "jsonl or csv", "export?match[]=up&max_rows_per_line=x": "max_rows_per_line", "export?match[]=up&limit=1": "unknown parameter"} {
		if resp, body := f.ours(t, call{"GET", path, ""}.request(t)); resp.StatusCode != 400 || !strings.Contains(string(body), want) {
			t.Errorf("%s: %s %s", path, resp.Status, body)
		}
	}
	if resp, body := f.ours(t, call{"GET", "export?match[]=nosuch", ""}.request(t)); resp.StatusCode != 200 || len(body) > 0 {
		t.Errorf("%s %s", resp.Status, body)
	}
}

func TestCSV(t *testing.T) {
	f := newFixture(t, nil)
	const at = "1970-01-01T00:16:40.000Z"
	for path, want := range map[string]string{
		"export?start=1000&end=1000&match[]={k=~%22n?inf%22}&match[]={k=~%22inf|tiny%22}": "time,__name__,k,value\n" +
			at + ",odd,inf,'+Inf\n" + at + ",odd,ninf,'-Inf\n" + at + ",odd,tiny,1e-09\n",
		"export?match[]=nosuch":                            "time,__name__,value\n",
		"query?time=1000&query=1.5":                        "time,__name__,value\n" + at + ",,1.5\n",
		"query?time=1000&query=" + url.QueryEscape(`"=1"`): "time,__name__,value\n" + at + ",,'=1\n",
		"query_range?start=1000&end=1001&step=1&query=" + url.QueryEscape(`label_replace(vector(1), "a", "007", "", "") or label_replace(vector(2), "b", "x,y", "", "")`): "time,__name__,a,b,value\n" +
			at + ",,'007,,1\n1970-01-01T00:16:41.000Z,,'007,,1\n" + at + ",,,\"x,y\",2\n1970-01-01T00:16:41.000Z,,,\"x,y\",2\n",
	} {
		resp, body := f.ours(t, call{"GET", path + "&format=csv", ""}.request(t))
		require.Equal(t, "\ufeff"+strings.ReplaceAll(want, "\n", "\r\n"), string(body), path)
		require.Equal(t, "text/csv; charset=utf-8", resp.Header.Get("Content-Type"))
	}
	for _, path := range []string{"export?match[]=lat", "query?time=1000&query=lat"} {
		_, body := f.ours(t, call{"GET", path + "&format=csv", ""}.request(t))
		require.Regexp(t, `,lat,.*\{\{.*count:`, string(body))
	}
	resp, _ := f.ours(t, call{"GET", "query?time=1000&query=odd&limit=1&format=csv", ""}.request(t))
	require.Equal(t, `"results truncated due to limit"`, resp.Header.Get(api.HeaderWarning))
	resp, _ = f.ours(t, call{"GET", "query?query=1&trace=1&format=csv", ""}.request(t))
	require.Equal(t, 400, resp.StatusCode)
}

func TestFormatParameter(t *testing.T) {
	f := newFixture(t, nil)
	for _, path := range []string{"query?query=1&format=CSV", "export?match[]=up&format=Csv"} {
		resp, _ := f.ours(t, call{"GET", path, ""}.request(t))
		require.Equal(t, "text/csv; charset=utf-8", resp.Header.Get("Content-Type"), path)
	}
	resp, body := f.ours(t, call{"GET", "query?query=1&format=xml", ""}.request(t))
	require.Equal(t, 200, resp.StatusCode)
	require.Contains(t, string(body), `"warnings":["value \"xml\" for parameter \"format\" is ignored`)
	_, body = f.ours(t, call{"GET", "query?query=1&format=JSON", ""}.request(t))
	require.NotContains(t, string(body), "warnings")
}
