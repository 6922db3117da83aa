package remotedata

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"go.yaml.in/yaml/v3"
)

// findExternal reads the server's external labels. A matcher for one of them is widened to the series
// that lack the label, because remote read adds it to them.
func (s *Server) findExternal(ctx context.Context) error {
	var a struct{ Data struct{ YAML string } }
	if err := s.getJSON(ctx, "/api/v1/status/config", nil, &a); err != nil {
		return err
	}
	s.external = ExternalLabels(a.Data.YAML)
	// No other server has this setting, and every release reports its default.
	s.strandline = strings.Contains(a.Data.YAML, "\nseries-idle-after: ")
	s.o.Match = slices.Clone(s.o.Match)
	for i, m := range s.o.Match {
		if value, is := s.external[m.Name]; is && m.Type == labels.MatchEqual && m.Value == value {
			s.o.Match[i] = labels.MustNewMatcher(labels.MatchRegexp, m.Name, "|"+regexp.QuoteMeta(value))
		}
	}
	return nil
}

// ExternalLabels returns the labels that a server adds to what it sends and to remote reads, but not
// to its other answers. config is the YAML of /api/v1/status/config, of a Prometheus or a Strandline.
func ExternalLabels(config string) map[string]string {
	var c struct {
		Global struct {
			External map[string]string `yaml:"external_labels"`
		}
		Pairs string `yaml:"external-labels"`
	}
	if yaml.Unmarshal([]byte(config), &c) != nil || c.Pairs == "" {
		return c.Global.External
	}
	external := map[string]string{}
	for pair := range strings.SplitSeq(c.Pairs, ",") {
		if name, value, ok := strings.Cut(strings.TrimSpace(pair), "="); ok {
			external[name] = value
		}
	}
	return external
}
