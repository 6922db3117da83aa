package scraper

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
)

// redacted replaces a credential, as in url.URL.Redacted.
const redacted = "xxxxx"

// secretName is the pattern of the names of URL parameters that usually hold credentials.
const secretName = `[\w.-]*(?:passw(?:or)?d|secret|token|credentials?|signature|(?:api|access|auth)[_-]?key)|key|pass|pwd|sig`

var (
	// The patterns also match a URL that is percent-encoded as a parameter of another URL, which is
	// how probing exporters receive their target.
	urlPassword     = regexp.MustCompile(`((?:^|://|[\s"])[^\s/:@"]*:)[^\s/"]+(@|%40)`)
	encodedPassword = regexp.MustCompile(`(?i)((?:%3A%2F%2F|=)(?:[\w.~+-]|%25)*%3A)(?:[\w.~+-]|%[013-9a-f].|%2[0-9a-e])+(%40)`)
	secretParam     = regexp.MustCompile(`(?i)((?:[?&]|%3F|%26)(?:` + secretName + `)(?:=|%3D))[^&\s"]+`)
	secretParamName = regexp.MustCompile(`(?i)^(?:` + secretName + `)$`)
)

// redact replaces the passwords and the secret parameters of all URLs in s.
func redact(s string) string {
	if !strings.ContainsAny(s, "@%?") {
		return s
	}
	s = urlPassword.ReplaceAllString(s, "${1}"+redacted+"${2}")
	s = encodedPassword.ReplaceAllString(s, "${1}"+redacted+"${2}")
	return secretParam.ReplaceAllString(s, "${1}"+redacted)
}

func redactError(err error) error { return errors.New(redact(err.Error())) }

// redactLabel returns the value of a target label, which may be a URL or a URL parameter.
func redactLabel(name, value string) string {
	if param, ok := strings.CutPrefix(name, model.ParamLabelPrefix); ok && secretParamName.MatchString(param) {
		return redacted
	}
	return redact(value)
}

func redactLabels(ls labels.Labels) labels.Labels {
	b := labels.NewScratchBuilder(ls.Len())
	ls.Range(func(l labels.Label) { b.Add(l.Name, redactLabel(l.Name, l.Value)) })
	return b.Labels()
}

// redactStaticLabels returns a copy of configs in which the labels of static_configs are redacted.
func redactStaticLabels(configs discovery.Configs) discovery.Configs {
	configs = slices.Clone(configs)
	for i, c := range configs {
		groups, ok := c.(discovery.StaticConfig)
		if !ok {
			continue
		}
		copied := make(discovery.StaticConfig, len(groups))
		for k, group := range groups {
			copied[k] = &targetgroup.Group{Targets: group.Targets, Labels: model.LabelSet{}}
			for name, value := range group.Labels {
				copied[k].Labels[name] = model.LabelValue(redactLabel(string(name), string(value)))
			}
		}
		configs[i] = copied
	}
	return configs
}

// redactingHandler redacts the server log records of the scrape and discovery packages, which
// contain the URLs of targets.
type redactingHandler struct{ slog.Handler }

// Handle implements slog.Handler.
func (h redactingHandler) Handle(ctx context.Context, r slog.Record) error {
	out := slog.NewRecord(r.Time, r.Level, redact(r.Message), r.PC)
	r.Attrs(func(a slog.Attr) bool {
		out.AddAttrs(redactAttr(a))
		return true
	})
	return h.Handler.Handle(ctx, out)
}

// WithAttrs implements slog.Handler.
func (h redactingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	out := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		out[i] = redactAttr(a)
	}
	return redactingHandler{h.Handler.WithAttrs(out)}
}

// WithGroup implements slog.Handler.
func (h redactingHandler) WithGroup(name string) slog.Handler {
	return redactingHandler{h.Handler.WithGroup(name)}
}

func redactAttr(a slog.Attr) slog.Attr {
	text := a.Value.Resolve().String()
	if clean := redact(text); clean != text {
		return slog.String(a.Key, clean)
	}
	return a
}
