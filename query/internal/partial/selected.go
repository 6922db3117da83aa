package partial

import (
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

// Identified is a result series whose labels may be expensive to decode.
type Identified interface {
	// Fingerprint identifies the stored series and the labels, in this process.
	Fingerprint() uint64
	Labels() labels.Labels
	// Stored returns the labels of the stored series.
	Stored() labels.Labels
}

// AddSelected is like AddSpan, but decodes the labels only of series that sent does not know. The series must arrive
// in the order of the selection. The result must be encoded with sent.
// It does not support TopK and BottomK, and must not be combined with the other ways to add series.
func (f *Fold) AddSelected(sent *SentLabels, s Identified, from int, vals []float64, hists []histogram.FloatHistogram) {
	id := s.Fingerprint()
	if f.req.Op == Collect {
		f.collect(sent, id, s, from, vals, hists)
		return
	}
	group := f.groupOf(sent, id, s)
	p := f.byFingerprint[group]
	if p == nil {
		if !f.hasRoom() {
			return
		}
		p = &Points{ref: reference{id: id}}
		if _, known := sent.numbers[id]; !known {
			p.Labels = f.req.group(f.b, s.Labels())
			p.First = s.Stored()
		}
		f.byFingerprint[group] = p
		f.order = append(f.order, p)
		f.labelBytes += mapEntryBytes + seriesBytes(p.Labels, p.First)
	}
	vals = f.clip(from, vals)
	f.cover(p, from, from+len(vals))
	f.addValues(p, from, vals, hists)
}

// groupOf returns the fingerprint of the group of a series.
func (f *Fold) groupOf(sent *SentLabels, id uint64, s Identified) uint64 {
	if !f.req.Without && len(f.req.Grouping) == 0 {
		return 0
	}
	sent.series++
	group, found := sent.groups[id]
	if found {
		return group
	}
	f.buf = f.req.groupKey(f.buf[:0], s.Labels())
	group = model.Fingerprint(f.buf)
	if sent.Bytes() < sent.MaxBytes {
		sent.groups[id] = group
	}
	return group
}

// collect adds a series to the result of Collect, which has no joins. The querying node derives its stored labels.
func (f *Fold) collect(sent *SentLabels, id uint64, s Identified, from int, vals []float64, hists []histogram.FloatHistogram) {
	if hists != nil {
		f.unfit = unfitHistograms
		return
	}
	out := &Series{ref: reference{id: id}}
	for i, v := range f.clip(from, vals) {
		if !value.IsStaleNaN(v) && out.Add(from+i, v) {
			f.points--
		}
	}
	if _, known := sent.numbers[id]; !known {
		out.Labels = s.Labels()
	}
	f.candidates = append(f.candidates, out)
	f.labelBytes += seriesBytes(out.Labels, out.Stored)
}
