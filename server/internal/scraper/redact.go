package scraper

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/internal/redact"
)

// publicKey matches the keys of a scrape configuration whose string values are shown.
var publicKey = regexp.MustCompile(`^(job_name|metrics_path|targets|files|names|role|type|scopes|server_name|no_proxy|source_labels|separator|` +
	`target_label|replacement|action|(.*_)?(scheme|url|file|interval|timeout|limit|version|protocols?))$`)

// isSecretLabel reports whether a label is a hidden URL parameter, or rules copy it into one.
func isSecretLabel(name string, rules []*relabel.Config) bool {
	if name == model.AddressLabel || name == model.JobLabel {
		return false
	}
	copies := []string{name}
	for _, r := range rules {
		if i := slices.IndexFunc(copies, func(l string) bool { return r.Action == relabel.LabelMap && r.Regex.MatchString(l) }); i >= 0 {
			copies = append(copies, r.Regex.ReplaceAllString(copies[i], r.Replacement))
		} else if strings.Contains(r.Replacement, "$") && slices.ContainsFunc(r.SourceLabels, func(l model.LabelName) bool { return slices.Contains(copies, string(l)) }) {
			copies = append(copies, r.TargetLabel)
		}
	}
	return slices.ContainsFunc(copies, func(name string) bool {
		param, ok := strings.CutPrefix(name, model.ParamLabelPrefix)
		return ok && !redact.IsPublicParam(param)
	})
}

// redactLabel redacts the value of a target label. rules are the rules that have yet to be applied.
func redactLabel(name, value string, rules []*relabel.Config) string {
	if isSecretLabel(name, rules) {
		return redact.Hidden
	}
	return redact.Value(value)
}

// redactLabels redacts the labels of a target. stored are the labels of its series, which readers can query.
func redactLabels(ls, stored labels.Labels, rules []*relabel.Config) labels.Labels {
	b := labels.NewScratchBuilder(ls.Len())
	ls.Range(func(l labels.Label) {
		public := stored.Get(l.Name) == l.Value || l.Name == "__meta_filepath"
		for item := range strings.SplitSeq(l.Value, ",") {
			public = public && redact.IsOrdinary(item)
		}
		if !public || isSecretLabel(l.Name, rules) {
			l.Value = redactLabel(l.Name, l.Value, rules)
		}
		b.Add(l.Name, l.Value)
	})
	return b.Labels()
}

// redactJob redacts the YAML text of a job that has the given relabeling rules.
func redactJob(text []byte, rules []*relabel.Config) (string, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return "", err
	}
	redactNode(&doc, "", "", rules)
	var out strings.Builder
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	e.CompactSeqIndent()
	err := errors.Join(e.Encode(&doc), e.Close())
	return out.String(), err
}

// redactNode redacts n, the value of key. section is the enclosing mapping with user-defined keys, if any.
func redactNode(n *yaml.Node, section, key string, rules []*relabel.Config) {
	if section == "" && slices.Contains([]string{"params", "labels", "endpoint_params", "claims", "http_headers"}, key) {
		section = key
	}
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode {
			redactNode(child, section, key, rules)
		} else if i%2 == 1 {
			redactNode(child, section, n.Content[i-1].Value, rules)
		}
	}
	switch {
	case n.Kind != yaml.ScalarNode, n.Value == "", n.Value == "<secret>", section == "" && n.Tag != "!!str":
	case section == "params":
		n.SetString(redact.Param(key, n.Value))
	case section == "labels":
		n.SetString(redactLabel(key, n.Value, rules))
	case section == "" && key == "regex":
		n.SetString(redact.Text(n.Value))
	case section == "" && publicKey.MatchString(key):
		n.SetString(redact.Value(n.Value))
	default:
		n.SetString(redact.Hidden)
	}
}
