package main

import (
	"encoding/base64"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// TestExportRoundTrip imports every kind of row, and expects the same lines from both kinds of export.
func TestExportRoundTrip(t *testing.T) {
	histogram := func(st int64) string {
		m := writev2.FromIntHistogram(st, 1700000000000, tsdbutil.GenerateTestHistogram(1))
		b, err := m.Marshal()
		require.NoError(t, err)
		return base64.StdEncoding.EncodeToString(b)
	}
	want := `{"metric":{"__name__":"a"},"values":[1,2],"timestamps":[1700000000000,1700000001000]}
{"metric":{"__name__":"a"},"values":[3],"timestamps":[1700000002000]}
{"metric":{"__name__":"b","c":"` + `\u009b` + `é"},"values":[-0,2],"timestamps":[1700000000000,1700000001000],"start_timestamps":[1699999999000,0]}
{"metric":{"__name__":"h"},"values":[],"timestamps":[],"histograms":["` + histogram(0) + `"]}
{"metric":{"__name__":"i"},"values":[],"timestamps":[],"histograms":["` + histogram(1699999999000) + `"]}
{"metric":{"__name__":"a"},"values":[],"timestamps":[],"exemplars":[{"labels":{"trace_id":"x"},"value":"Infinity","timestamp":1700000000001}]}
{"metric":{"__name__":"i"},"values":[],"timestamps":[],"exemplars":[{"labels":{"a":"1","b":"2"},"value":-0,"timestamp":1700000000000},{"labels":{},"value":1,"timestamp":1700000000002}]}
`
	dir := t.TempDir()
	file, data := filepath.Join(dir, "export.jsonl"), filepath.Join(dir, "data")
	require.NoError(t, os.WriteFile(file, []byte(want), 0o600))
	p := start(t, data, "--retention", "0", "--self-scrape-interval", "0")
	require.Equal(t, "7 samples stored\n", tool(t, "import", file, "--server", p.url))
	_, body := p.get(`/api/v1/export?match[]={__name__=~".%2B"}&match[]=a&max_rows_per_line=2`)
	require.Equal(t, strings.ReplaceAll(want, `\u009b`, "\u009b"), body)
	p.stop()
	require.Equal(t, want, tool(t, "export", "--data", data, "--max-rows-per-line", "2"))
}

func TestExportSelectsInPieces(t *testing.T) {
	dir := t.TempDir()
	db, err := engine.Open(dir, &engine.Options{Shards: 1})
	require.NoError(t, err)
	batch := &model.Batch{}
	for i := range 5000 {
		batch.Add(labels.FromStrings("__name__", "m", "pod", fmt.Sprint(i)), time.Now(), 1)
	}
	_, err = db.Append(t.Context(), batch)
	require.NoError(t, err)
	require.NoError(t, db.Flush(t.Context()))
	require.NoError(t, db.Close())

	db, err = openForExport(dir, engine.Options{})
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	all := []*model.SelectRequest{{MinT: math.MinInt64, MaxT: math.MaxInt64}}
	streams, err := exportReader(db).SelectStreams(t.Context(), all, model.StreamOptions{})
	require.NoError(t, err)
	defer model.CloseStreams(streams)
	require.Greater(t, streams[0].Pieces, 1)
}

// TestNothingDoneIsAnError covers commands that could print nothing useful and still exit with status 0.
func TestNothingDoneIsAnError(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	rejecting := answering(t, map[string]string{"/api/v1/rules": `{"groups":[{"rules":[{"query":"up"}]}]}`})
	for args, want := range map[string]string{
		"export --data " + missing: "not a Strandline data directory",
		"export --start 2 --end 1": "--end is before --start",
		"export --end Inf":         "out of range",
		"check dta " + missing:     `unknown command "dta"`,
		"cluster stats":            `unknown command "stats"`,
		fmt.Sprintf("compare --server %[1]s --with %[1]s", rejecting): "1 of 1 expressions were not compared",
	} {
		out, err := exec.Command(binary, strings.Fields(args)...).CombinedOutput()
		require.Error(t, err, args)
		require.Contains(t, string(out), want, args)
	}
	require.NoDirExists(t, missing)
}
