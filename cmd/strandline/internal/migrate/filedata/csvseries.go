package filedata

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/shard/model"
)

// keyCacheBytes is the estimated memory at which the cache of series keys is emptied.
const keyCacheBytes = 24 << 20

// seriesNamer finds the series of each value cell.
type seriesNamer struct {
	metric       string  // the value of --metric
	metricColumn *column // nil if there is none
	labels       columns
	values       columns
	headers      []labels.Labels // the name and the labels in the header of each value column

	cache     map[string]*rowGroup // by the metric and label cells
	cacheSize int
	signature []byte
}

// rowGroup is the state of the rows that have the same metric and label cells.
type rowGroup struct {
	series []groupSeries // by value column
}

type groupSeries struct {
	key []byte // nil until it is needed
	// The last sample, if seen is set. See numbering.
	seen bool
	t    int64
	v    float64
}

func newSeriesNamer(cs columns, o *Options) (*seriesNamer, error) {
	n := &seriesNamer{metric: o.Metric, labels: cs.withRole(roleLabel), values: cs.withRole(roleValue), cache: map[string]*rowGroup{}}
	if found := cs.withRole(roleMetric); len(found) > 0 {
		n.metricColumn = found[0]
	}
	seen := map[string]*column{}
	for _, c := range slices.Concat(n.labels, n.values) {
		if err := checkUTF8(c.name); err != nil {
			return nil, err
		}
		id := string(c.role) + c.name
		if other := seen[id]; other != nil {
			return nil, needsFlag(c.as("ignore-columns"), "columns %d and %d are both named %.60q: rename one, or specify --ignore-columns %[2]d or --ignore-columns %[1]d",
				other.index+1, c.index+1, c.name)
		}
		seen[id] = c
	}
	for _, c := range n.values {
		header := parseSeries(c.name)
		if strings.EqualFold(c.name, "value") {
			header = labels.EmptyLabels()
		}
		if !header.Has(metricName) && n.metricColumn == nil && n.metric == "" {
			return nil, needsFlag(choice{"metric", "m"}, "column %s does not name a metric: specify the name with --metric, or the column that holds it with --metric-column", c)
		}
		n.headers = append(n.headers, header)
	}
	return n, nil
}

func checkUTF8(s string) error {
	if utf8.ValidString(s) {
		return nil
	}
	return needsFlag(choice{"encoding", "windows-1252"}, "%.60q is not valid UTF-8: specify the encoding of the file, such as --encoding windows-1252, or save it as CSV UTF-8", s)
}

// parseSeries parses a selector such as up{job="node"}. Any other text is a metric name.
func parseSeries(s string) labels.Labels {
	if strings.HasSuffix(s, "}") {
		if ls, err := parser.NewParser(parser.Options{}).ParseMetric(s); err == nil {
			return ls
		}
	}
	return model.KeyLabels(model.AppendKey(nil, labels.FromStrings(metricName, s)))
}

// group returns the cache entry of a row.
func (n *seriesNamer) group(cells []string) *rowGroup {
	n.signature = n.signature[:0]
	if n.metricColumn != nil {
		n.signature = append(n.signature, cellAt(cells, n.metricColumn.index)...)
	}
	for _, c := range n.labels {
		n.signature = append(append(n.signature, 0xff), cellAt(cells, c.index)...) // 0xff is not valid in UTF-8.
	}
	if n.cacheSize > keyCacheBytes {
		clear(n.cache)
		n.cacheSize = 0
	}
	g, ok := n.cache[string(n.signature)]
	if !ok {
		g = &rowGroup{make([]groupSeries, len(n.values))}
		n.cache[string(n.signature)] = g
		n.cacheSize += 100 + len(n.signature) + 48*len(g.series)
	}
	return g
}

// key returns the key of the series of value column i in a row of the group.
func (n *seriesNamer) key(g *rowGroup, cells []string, i int) ([]byte, error) {
	if key := g.series[i].key; key != nil {
		return key, nil
	}
	key, err := n.buildKey(cells, i)
	if err == nil && n.cacheSize <= keyCacheBytes {
		g.series[i].key = key
		n.cacheSize += cap(key)
	}
	return key, err
}

func (n *seriesNamer) buildKey(cells []string, i int) ([]byte, error) {
	all := make([]labels.Label, 0, len(n.labels)+1)
	add := func(ls labels.Labels) (name string) {
		ls.Range(func(l labels.Label) {
			if l.Name != metricName {
				all = append(all, l)
			}
		})
		return ls.Get(metricName)
	}
	name := n.metric
	if c := n.metricColumn; c != nil {
		cell := cellAt(cells, c.index)
		if err := checkUTF8(cell); err != nil {
			return nil, err
		}
		if cell = textfile.CellText(cell); c.name != metricName {
			cell = add(parseSeries(cell))
		}
		if name = cmp.Or(cell, name); name == "" {
			return nil, needsFlag(choice{"metric", "m"}, "column %s has no metric name: specify one with --metric", c)
		}
	}
	if field := add(n.headers[i]); name == "" {
		name = field
	} else if field != "" && len(n.values) > 1 {
		name += "_" + field
	}
	all = append(all, labels.Label{Name: metricName, Value: name})

	for _, c := range n.labels {
		cell := cellAt(cells, c.index)
		if err := checkUTF8(cell); err != nil {
			return nil, err
		}
		all = append(all, labels.Label{Name: c.name, Value: textfile.CellText(cell)})
	}

	key, err := ingest.BuildKey(all)
	if len(key) > model.MaxLabels {
		return nil, fmt.Errorf("the labels are longer than %d bytes", model.MaxLabels)
	}
	return key, err
}
