package openmetrics

import (
	"strings"

	"github.com/prometheus/prometheus/model/labels"
)

// unescaper resolves the escape sequences of a quoted label name or value.
var unescaper = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\n`, "\n")

// UnescapeExemplar resolves the escape sequences in the labels of an exemplar. The parser does so only for series.
func UnescapeExemplar(escaped labels.Labels) labels.Labels {
	hasEscapes := false
	escaped.Range(func(l labels.Label) {
		hasEscapes = hasEscapes || strings.Contains(l.Name, `\`) || strings.Contains(l.Value, `\`)
	})
	if !hasEscapes {
		return escaped
	}

	b := labels.NewScratchBuilder(escaped.Len())
	escaped.Range(func(l labels.Label) { b.Add(unescaper.Replace(l.Name), unescaper.Replace(l.Value)) })
	b.Sort()
	return b.Labels()
}
