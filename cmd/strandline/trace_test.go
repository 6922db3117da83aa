package main

import (
	"bytes"
	"testing"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/exec"
)

func TestWriteTrace(t *testing.T) {
	tree := &query.Trace{Name: "query", Seconds: 1.25, Counts: exec.Counts{SeriesIn: 12, SeriesOut: 1, Samples: 3400, Summarized: 100, RolledUp: 3000, Bytes: 912}, Engine: "prometheus", Parts: []*query.Trace{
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
	if _, form, err := (&queryFlags{trace: true}).form("up", time.Now()); err != nil || form.Get("trace") != "1" {
		t.Errorf("asked %v: %v", form, err)
	}
}
