package main

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/query"
)

func TestWriteTrace(t *testing.T) {
	tree := &query.Trace{Name: "query", Seconds: 1.25, SeriesIn: 12, SeriesOut: 1, Samples: 3400, Summarized: 100, RolledUp: 3000, Bytes: 912, Engine: "prometheus", Parts: []*query.Trace{
		{Name: "wait in the queue"}, {Name: "sum(\n  up\n)", Seconds: 0.5, Note: "why", Parts: []*query.Trace{{Name: "up"}}},
	}}
	want := "" +
		"        TIME  SERIES IN  OUT  SAMPLES  SUMMARIZED  ROLLED UP  BYTES  WHAT\n" +
		"  1250.000ms         12    1     3400         100       3000    912  query, engine: prometheus\n" +
		"     0.000ms                                                           wait in the queue\n" +
		"   500.000ms                                                           sum( up ) (why)\n" +
		"     0.000ms                                                             up\n"
	var out bytes.Buffer
	if err := writeTrace(&out, tree); err != nil || out.String() != want {
		t.Errorf("%v\n%s", err, out.String())
	}
	srv, last := answers(t, http.StatusOK, matrix)
	f := &queryFlags{Client: client.Client{URL: srv.URL}, format: "json", trace: true, stderr: io.Discard}
	_ = runQuery(t.Context(), f, "up", io.Discard) // The response has no trace.
	require.Equal(t, "1", last.PostForm.Get("trace"), "the parameter trace")
}
