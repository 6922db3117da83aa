package samplediff

import (
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// maxListed is the maximum length of Differences.List.
const maxListed = 1000

// Kind is the type of a Difference.
type Kind string

// The kinds of differences.
const (
	Missing Kind = "missing" // only the reference has the samples
	Extra   Kind = "extra"   // only the tested server has them
	Value   Kind = "value"   // the samples have the same timestamps and different values
	Split   Kind = "split"   // the tested server has several series that differ only in ignored labels or the format of le
)

// Difference describes the samples of one series that differ in the same way.
type Difference struct {
	Kind    Kind      `json:"kind"`
	Series  string    `json:"series"`
	Samples int       `json:"samples"`
	First   time.Time `json:"first"`
	Last    time.Time `json:"last"`
	// Got and Want are the first values on the tested server and on the reference. For Split, they are two of the series.
	Got  string `json:"got,omitempty"`
	Want string `json:"want,omitempty"`
}

// Differences collects differences. The zero value is empty.
type Differences struct {
	List      []Difference `json:"list"`
	Truncated bool         `json:"truncated"` // more series differ
	Samples   map[Kind]int `json:"samples"`   // including those of the series that are not listed
	index     map[listKey]int
}

type listKey struct {
	kind     Kind
	identity string
}

// finding is a Difference within one window.
type finding struct {
	listKey
	samples     int
	first, last int64
	got, want   string
}

// appendFinding appends a finding for sorted samples, unless there are none.
func appendFinding(list []finding, kind Kind, identity string, samples []sample) []finding {
	if len(samples) == 0 {
		return list
	}
	f := finding{listKey: listKey{kind, identity}, samples: len(samples), first: samples[0].t, last: samples[len(samples)-1].t}
	if kind == Missing {
		f.want = samples[0].text()
	} else {
		f.got = samples[0].text()
	}
	return append(list, f)
}

// appendConflicts is appendFinding for the kind Value.
func appendConflicts(list []finding, identity string, conflicts []conflict) []finding {
	if len(conflicts) == 0 {
		return list
	}
	first := conflicts[0]
	return append(list, finding{
		listKey: listKey{Value, identity}, samples: len(conflicts),
		first: first.want.t, last: conflicts[len(conflicts)-1].want.t, got: first.got.text(), want: first.want.text(),
	})
}

func (d *Differences) add(findings []finding) {
	if d.index == nil {
		d.index = map[listKey]int{}
		d.Samples = map[Kind]int{}
		d.List = []Difference{}
	}
	for _, f := range findings {
		d.Samples[f.kind] += f.samples
		i, listed := d.index[f.listKey]
		if !listed && len(d.List) == maxListed {
			d.Truncated = true
			continue
		}
		if !listed {
			i = len(d.List)
			d.index[f.listKey] = i
			series := model.LabelsOf(f.identity).String()
			d.List = append(d.List, Difference{Kind: f.kind, Series: series, First: time.UnixMilli(f.first).UTC(), Got: f.got, Want: f.want})
		}
		d.List[i].Samples += f.samples
		d.List[i].First = time.UnixMilli(min(f.first, d.List[i].First.UnixMilli())).UTC()
		d.List[i].Last = time.UnixMilli(max(f.last, d.List[i].Last.UnixMilli())).UTC()
	}
}

// Total returns the number of samples that differ.
func (d *Differences) Total() (samples int) {
	for _, n := range d.Samples {
		samples += n
	}
	return samples
}
