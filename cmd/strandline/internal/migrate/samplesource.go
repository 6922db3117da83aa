package migrate

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/dustin/go-humanize/english"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/importplan"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/remotedata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/samplediff"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/selector"
	"github.com/strandline-db/strandline/shard/model"
)

// maxVictoriaValues is the number of label values at which VictoriaMetrics silently truncates a list by default.
const maxVictoriaValues = 100_000

// sampleSource is a server whose samples are compared or copied. It implements samplediff.Source.
type sampleSource struct {
	*remotedata.Server
	client       *client.Client
	match        []*labels.Matcher
	replicaLabel string               // empty unless the server deduplicates HA pairs
	pipeline     *importplan.Pipeline // changes the labels; may be nil, and must not hold samples back

	renameReplicaTo string // see alignOperatorReplicas
}

// openSamples connects to a server.
func openSamples(ctx context.Context, c *client.Client, o remotedata.Options) (*sampleSource, error) {
	o.Client = c
	o.Match = slices.Clone(o.Match)
	server, err := remotedata.Open(ctx, &o)
	s := &sampleSource{Server: server, client: c, match: o.Match}
	if err == nil && s.IsStrandline() {
		s.replicaLabel, err = importplan.ReplicaLabel(ctx, c)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", client.Redact(c.URL), err)
	}
	return s, nil
}

// varyingLabels returns the labels that the server adds or removes when it is read.
func (s *sampleSource) varyingLabels() []string {
	names := append(slices.Collect(maps.Keys(s.ExternalLabels())), s.replicaLabel)
	if s.renameReplicaTo != "" {
		names = append(names, model.OperatorReplicaLabel, s.renameReplicaTo)
	}
	return names
}

// matchers returns the matchers for the selected series of a part.
func (s *sampleSource) matchers(p samplediff.Part) ([]*labels.Matcher, error) {
	match, err := p.Matchers()
	hasNames := hasMatcher(match, commonmodel.MetricNameLabel)
	for _, m := range s.match {
		isAnyName := m.Name == commonmodel.MetricNameLabel && m.Type == labels.MatchNotEqual && m.Value == ""
		if !hasNames || !isAnyName { // That matcher can make a server visit all of its series.
			match = append(match, m)
		}
	}
	return match, err
}

func hasMatcher(match []*labels.Matcher, label string) bool {
	return slices.ContainsFunc(match, func(m *labels.Matcher) bool { return m.Name == label })
}

// Read implements samplediff.Source.
func (s *sampleSource) Read(ctx context.Context, p samplediff.Part, emit func(*model.Batch) error) error {
	match, err := s.matchers(p)
	if err != nil {
		return err
	}

	if s.renameReplicaTo != "" {
		emit = renamingReplicas(s.renameReplicaTo, emit)
	}
	if s.pipeline == nil {
		return s.ReadMatching(ctx, match, p.MinT, p.MaxT, emit)
	}
	return s.ReadMatching(ctx, match, p.MinT, p.MaxT, func(b *model.Batch) error { return s.pipeline.Add(ctx, b, emit) })
}

// LabelNames implements samplediff.Source. It omits the names that servers escape differently in a URL.
func (s *sampleSource) LabelNames(ctx context.Context, p samplediff.Part) ([]string, error) {
	names, _, err := s.list(ctx, "/api/v1/labels", p)
	return slices.DeleteFunc(names, func(name string) bool { return !commonmodel.LegacyValidation.IsValidLabelName(name) }), err
}

// LabelValues implements samplediff.Source.
func (s *sampleSource) LabelValues(ctx context.Context, p samplediff.Part, name string) (values []string, complete bool, err error) {
	return s.list(ctx, "/api/v1/label/"+name+"/values", p)
}

// list requests label names or values. If the server rejects the request, the list is empty and not complete.
func (s *sampleSource) list(ctx context.Context, path string, p samplediff.Part) (_ []string, complete bool, _ error) {
	match, err := s.matchers(p)
	if err != nil {
		return nil, false, err
	}
	// Every server parses whole seconds exactly.
	form := url.Values{"match[]": {selector.Format(match)}, "start": {fmt.Sprint(p.MinT/1000 - 1)}, "end": {fmt.Sprint(p.MaxT/1000 + 1)}}
	var response struct {
		Data, Warnings []string
		IsPartial      bool
	}
	err = s.client.Policy().Run(ctx, func() error {
		return s.client.Read(ctx, client.Request{Method: http.MethodGet, Path: path, Form: form}, func(res *http.Response) error {
			return json.NewDecoder(res.Body).Decode(&response)
		})
	})
	if client.StatusOf(err) != 0 && !client.IsTemporary(err) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("cannot list the labels of %s: %w", client.Redact(s.client.URL), err)
	}
	// VictoriaMetrics reads a start of 0 as "recently".
	isTruncated := s.UsesExport() && (len(response.Data) >= maxVictoriaValues || p.MinT < 2000)
	return response.Data, !isTruncated && !response.IsPartial && len(response.Warnings) == 0, nil
}

// dropExternalLabels makes a server return its series as it stores them.
func dropExternalLabels(s *sampleSource) {
	s.DropExternalLabels(slices.Collect(maps.Keys(s.ExternalLabels())))
}

// diffServer prepares a server for package samplediff. It ignores the named labels, and the given pairs.
func diffServer(s *sampleSource, names []string, pairs map[string]string) samplediff.Server {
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
