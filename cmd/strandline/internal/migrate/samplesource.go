package migrate

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/samplediff"
	"github.com/strandline-db/strandline/cmd/strandline/remotedata"
)

// openSamples connects to a server whose samples are compared or copied.
func openSamples(ctx context.Context, c *client.Client, o remotedata.Options) (*remotedata.Server, error) {
	o.Client = c
	o.Match = slices.Clone(o.Match)
	s, err := remotedata.Open(ctx, &o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", client.Redact(c.URL), err)
	}
	return s, nil
}

// dropExternalLabels makes a server return its series as it stores them.
func dropExternalLabels(s *remotedata.Server) {
	s.DropExternalLabels(slices.Collect(maps.Keys(s.ExternalLabels())))
}

// diffServer prepares a server for package samplediff. It ignores the named labels, and the given pairs.
func diffServer(s *remotedata.Server, names []string, pairs map[string]string) samplediff.Server {
	server := samplediff.Server{Source: s, HasTemporality: s.IsStrandline(), IgnoreLabels: map[string]string{}}
	for name, value := range pairs {
		if value != "" {
			server.IgnoreLabels[name] = value
		}
	}
	for _, name := range names {
		server.IgnoreLabels[name] = ""
	}
	switch {
	case s.UsesExport():
		server.Fidelity = samplediff.VictoriaMetrics
	case s.UsesQueries():
		server.Fidelity = samplediff.QueryAPI
	}
	return server
}

// writeSampleDifferences prints a line per difference. tested and reference are the names of the servers.
func writeSampleDifferences(w io.Writer, differences *samplediff.Differences, tested, reference string) {
	const layout = "2006-01-02T15:04:05.000Z"
	for _, d := range differences.List {
		fmt.Fprintf(w, "%-8s %s: %s from %s to %s ", d.Kind, d.Series, english.Plural(d.Samples, "sample", ""), d.First.Format(layout), d.Last.Format(layout))
		switch d.Kind {
		case samplediff.Missing:
			fmt.Fprintf(w, "only on %s; first: %s\n", reference, d.Want)
		case samplediff.Extra:
			fmt.Fprintf(w, "only on %s; first: %s\n", tested, d.Got)
		case samplediff.Value:
			fmt.Fprintf(w, "with different values; first: %s on %s, %s on %s\n", d.Got, tested, d.Want, reference)
		case samplediff.Split:
			fmt.Fprintf(w, "in several series on %s: %s and %s\n", tested, d.Got, d.Want)
		}
	}
	if differences.Truncated {
		fmt.Fprintln(w, "More series differ; select some of them with --match.")
	}
}

// noteCount prints a note that starts with a number, unless that is 0.
func noteCount(w io.Writer, n int, format string, args ...any) {
	if n > 0 {
		fmt.Fprintf(w, "note: %d %s\n", n, fmt.Sprintf(format, args...))
	}
}
