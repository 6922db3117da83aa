package block

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/varint"
)

// labelIndex collects the labels of a block while it is written. With labels such as container IDs, a block has
// more distinct labels than series, so nothing is allocated per label. The index records which value each series
// has, and is inverted into postings, one label name at a time, when it is full or the block ends.
type labelIndex struct {
	symbols   *serieskeys.Symbols // may be nil
	allShared bool                // symbols has the text of every label
	columns   map[string]*labelColumn
	current   []seriesLabel // of the key that was set last
	bytes     int           // approximate memory, including that of the inversion
}

// The memory of the parts of a labelIndex, in bytes and without their text.
const (
	labelColumnBytes = 320
	labelValueBytes  = 64
	labelRunBytes    = 6
	ordinalBytes     = 4
)

// seriesLabel is one label of a series.
type seriesLabel struct {
	column *labelColumn
	number uint32 // in column.labels
	text   string // encoded as in a key
}

// labelColumn has the values of one label name.
type labelColumn struct {
	name   string
	labels serieskeys.LabelSet
	// runs has three uvarints per run: the gap after the previous run, the length and the label number.
	runs    []byte
	runsEnd uint32   // the end of the last run in runs
	open    labelRun // not in runs yet
}

// labelRun means that the series with the ordinals in [first, end) have the same label.
type labelRun struct{ first, end, number uint32 }

// valuePostings is a label value and the range of its ordinals in a list.
type valuePostings struct {
	value    string
	from, to uint32
}

// setKey looks up the labels of a key, and reports whether it is canonical. Keys ascend, so most labels are those
// of the previous key, and are not looked up again.
func (x *labelIndex) setKey(key []byte) bool {
	i := 0
	for ; len(key) > 0; i++ {
		if i == len(x.current) {
			x.current = append(x.current, seriesLabel{})
		}
		l := &x.current[i]
		unchanged := l.column != nil && bytes.HasPrefix(key, model.KeyBytes(l.text))
		if !unchanged && !x.findFirst(key, l) {
			return false
		}
		if i > 0 && x.current[i-1].column.name >= l.column.name {
			return false
		}
		key = key[len(l.text):]
	}
	x.current = x.current[:i]
	return i > 0
}

// findFirst replaces l with the first label of a key, and reports whether that label is canonical.
func (x *labelIndex) findFirst(key []byte, l *seriesLabel) bool {
	name, _, rest, ok := model.NextKeyLabel(key)
	if !ok {
		return false
	}
	column, label := l.column, key[:len(key)-len(rest)]
	if column == nil || column.name != string(name) {
		column = x.column(name)
	}
	number, known := column.labels.Find(label)
	if !known {
		if model.CheckKey(label) != nil {
			return false
		}
		number = column.labels.Add(x.symbols.Share(label))
		x.bytes += labelValueBytes
		if !x.allShared {
			x.bytes += len(label)
		}
	}
	*l = seriesLabel{column, number, column.labels.Label(number)}
	return true
}

// column returns the column of a label name, which it adds if necessary.
func (x *labelIndex) column(name []byte) *labelColumn {
	c := x.columns[string(name)]
	if c == nil {
		c = &labelColumn{name: string(name)}
		x.columns[c.name] = c
		x.bytes += labelColumnBytes + len(name)
	}
	return c
}

// addSeries records that a series has the key that was set last. Ordinals must ascend.
func (x *labelIndex) addSeries(ord uint32) {
	x.bytes += ordinalBytes
	for _, l := range x.current {
		c := l.column
		if c.open.end != ord || c.open.number != l.number {
			c.closeRun()
			c.open = labelRun{first: ord, number: l.number}
			x.bytes += labelRunBytes
		}
		c.open.end = ord + 1
	}
}

// drain is a postingsSeq that empties the index.
func (x *labelIndex) drain(fn func(*labelPostings) error) error {
	var p labelPostings
	for _, name := range x.names() {
		values, ordinals := x.takePostings(name)
		for _, v := range values {
			p.reset(model.KeyBytes(name), model.KeyBytes(v.value))
			for _, ord := range ordinals[v.from:v.to] {
				p.add(uint64(ord))
			}
			if err := fn(&p); err != nil {
				return err
			}
		}
	}
	clear(x.columns)
	x.current = nil
	x.bytes = 0
	return nil
}

// names returns the sorted label names of the series.
func (x *labelIndex) names() (names []string) {
	for name, c := range x.columns {
		if c.open.end > 0 { // Otherwise, only a rejected key has had the name.
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// takePostings removes a label name, and returns its sorted values and the list of their ordinals.
func (x *labelIndex) takePostings(name string) (values []valuePostings, ordinals []uint32) {
	c := x.columns[name]
	c.closeRun()
	values = make([]valuePostings, c.labels.Len())
	for run := range c.closedRuns {
		values[run.number].to += run.end - run.first
	}
	var total uint32
	for i := range values {
		label, count := c.labels.Label(uint32(i)), values[i].to
		_, value, _, _ := model.NextKeyLabel(model.KeyBytes(label))
		values[i] = valuePostings{value: label[len(label)-len(value):], from: total, to: total}
		total += count
	}
	ordinals = make([]uint32, total)
	for run := range c.closedRuns {
		v := &values[run.number]
		for ord := run.first; ord < run.end; ord++ {
			ordinals[v.to] = ord
			v.to++
		}
	}
	*c = labelColumn{} // frees its memory
	values = slices.DeleteFunc(values, func(v valuePostings) bool { return v.from == v.to })
	slices.SortFunc(values, func(a, b valuePostings) int { return strings.Compare(a.value, b.value) })
	return values, ordinals
}

// closeRun appends the open run to runs, unless it is empty.
func (c *labelColumn) closeRun() {
	if c.open.first == c.open.end {
		return
	}
	b := binary.AppendUvarint(c.runs, uint64(c.open.first-c.runsEnd))
	b = binary.AppendUvarint(b, uint64(c.open.end-c.open.first))
	c.runs = binary.AppendUvarint(b, uint64(c.open.number))
	c.runsEnd = c.open.end
}

// closedRuns yields the contents of runs.
func (c *labelColumn) closedRuns(yield func(labelRun) bool) {
	var run labelRun
	for r := (varint.Reader{B: c.runs}); len(r.B) > 0; {
		run.first = run.end + uint32(r.Uvarint())
		run.end = run.first + uint32(r.Uvarint())
		run.number = uint32(r.Uvarint())
		if !yield(run) {
			return
		}
	}
}
