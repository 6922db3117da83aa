package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/strandline-db/strandline/query"
)

// writeTrace prints what a server did for a query, a part a line, indented below what it is
// a part of.
func writeTrace(w io.Writer, t *query.Trace) error {
	if t == nil {
		_, err := fmt.Fprintln(w, "The server returned no trace because its version is too old.")
		return err
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(tw, "TIME\tSERIES IN\tOUT\tSAMPLES\tSUMMARIZED\tROLLED UP\tBYTES\t  WHAT")
	writePart(tw, t, "  ")
	return tw.Flush()
}

func writePart(w io.Writer, t *query.Trace, indent string) {
	what := strings.Join(strings.Fields(t.Name), " ")
	if t.Engine != "" {
		what += ", engine: " + t.Engine
	}
	if t.Note != "" {
		what += " (" + t.Note + ")"
	}
	fmt.Fprintf(w, "%.3fms", t.Seconds*1000)
	for _, n := range []int64{t.SeriesIn, t.SeriesOut, t.Samples, t.Summarized, t.RolledUp, t.Bytes} {
		if n == 0 {
			fmt.Fprint(w, "\t")
		} else {
			fmt.Fprintf(w, "\t%d", n)
		}
	}
	fmt.Fprintf(w, "\t%s%s\n", indent, printable(what))
	for _, p := range t.Parts {
		writePart(w, p, indent+"  ")
	}
}
