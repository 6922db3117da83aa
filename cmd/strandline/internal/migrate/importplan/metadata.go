package importplan

import (
	"bytes"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// metadataRenamer copies the metadata of a metric when relabeling renames one of its series. Without it, the new
// metric would lack its type and its delta temporality. A source can emit the metadata before or after the series.
type metadataRenamer struct {
	entries  map[string][]model.Metadata // by metric family
	newNames map[string][]string         // by metric family
	pending  []model.Metadata
}

func newMetadataRenamer() *metadataRenamer {
	return &metadataRenamer{entries: map[string][]model.Metadata{}, newNames: map[string][]string{}}
}

// addSeries records the keys of a series before and after relabeling.
func (r *metadataRenamer) addSeries(source, key []byte) {
	before, after := model.KeyValue(source, metricName), model.KeyValue(key, metricName)
	if len(after) == 0 || bytes.Equal(before, after) {
		return
	}
	// The name of a family can lack the suffix of its series.
	for _, suffix := range []string{"", "_total", "_bucket", "_count", "_sum"} {
		family, oldHasSuffix := strings.CutSuffix(string(before), suffix)
		name, newHasSuffix := strings.CutSuffix(string(after), suffix)
		if !oldHasSuffix || !newHasSuffix || slices.Contains(r.newNames[family], name) {
			continue
		}
		r.newNames[family] = append(r.newNames[family], name)
		for _, m := range r.entries[family] {
			r.copyTo(m, name)
		}
	}
}

// complete records the metadata of a batch, and returns it together with the copies that are due.
func (r *metadataRenamer) complete(list []model.Metadata) []model.Metadata {
	for _, m := range list {
		// The strings of a batch can refer to a parser's buffer.
		m = model.Metadata{Metric: strings.Clone(m.Metric), Type: strings.Clone(m.Type), Help: strings.Clone(m.Help), Unit: strings.Clone(m.Unit)}
		family := temporality.Metric(m.Metric)
		if slices.Contains(r.entries[family], m) {
			continue
		}
		r.entries[family] = append(r.entries[family], m)
		for _, name := range r.newNames[family] {
			r.copyTo(m, name)
		}
	}
	all := slices.Concat(list, r.pending)
	r.pending = nil
	return all
}

func (r *metadataRenamer) copyTo(m model.Metadata, name string) {
	m.Metric = name + strings.TrimPrefix(m.Metric, temporality.Metric(m.Metric))
	r.pending = append(r.pending, m)
}
