package wire

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// A page of a series between nodes:
//
//	uvarint floats, byte flags: 1 if start times follow, 2 if estimates do, 4 if one of them is irregular
//	floats times: varint t minus the previous t, value as 8 bytes, [varint start time]
//	uvarint histograms, each: varint t minus the previous t, varint start time, bytes
//	if estimates, which only the last page has: uvarint n, n times: varint MinT minus the previous MaxT,
//	  varint MaxT minus MinT, Last as 8 bytes, flag Gauge, varint Before minus the previous Before
//	flag: the series continues in the next page
//
// Times start from 0. The bytes of a histogram are those of a shard's log.

// Flags of a page.
const (
	pageStarts = 1 << iota
	pageEstimates
	pageIrregular // earlier releases ignore it
)

// Offset is the position in a series at which a page starts.
type Offset struct{ Floats, Histograms int }

// PutColumns encodes a page of about room bytes that starts at an offset. If more is true, the rest of the series
// starts at next.
func PutColumns(dst []byte, c *model.Columns, at Offset, room int) (_ []byte, next Offset, more bool) {
	end := len(dst) + room
	const each = 2*binary.MaxVarintLen64 + 8 // maximum bytes per float
	floats := min(len(c.T)-at.Floats, max(1, room/each))
	hasST := len(c.ST) > 0
	dst = PutBool(PutUvarints(dst, uint64(floats)), hasST)
	flags := len(dst) - 1
	prev := int64(0)
	for i := at.Floats; i < at.Floats+floats; i++ {
		dst = binary.AppendVarint(dst, c.T[i]-prev)
		prev = c.T[i]
		dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(c.V[i]))
		if hasST {
			st := int64(0)
			if i < len(c.ST) {
				st = c.ST[i]
			}
			dst = binary.AppendVarint(dst, st)
		}
	}
	next = Offset{at.Floats + floats, at.Histograms}
	var hists []byte
	prev = 0
	n := 0
	for next.Floats == len(c.T) && next.Histograms < len(c.Hist) && (n == 0 || len(dst)+len(hists) < end) {
		h := &c.Hist[next.Histograms]
		hists = binary.AppendVarint(binary.AppendVarint(hists, h.T-prev), h.ST)
		hists = PutBytes(hists, shard.AppendHistogram(nil, h))
		prev, next.Histograms, n = h.T, next.Histograms+1, n+1
	}
	dst = append(PutUvarints(dst, uint64(n)), hists...)
	more = next.Floats < len(c.T) || next.Histograms < len(c.Hist)
	if !more && len(c.Estimates) > 0 {
		dst[flags] |= pageEstimates
		if slices.ContainsFunc(c.Estimates, func(e model.Estimate) bool { return e.Irregular }) {
			dst[flags] |= pageIrregular
		}
		dst = putEstimates(dst, c.Estimates)
	}
	return PutBool(dst, more), next, more
}

func putEstimates(dst []byte, list []model.Estimate) []byte {
	dst = PutUvarints(dst, uint64(len(list)))
	var prev model.Estimate
	for _, e := range list {
		dst = binary.AppendVarint(binary.AppendVarint(dst, e.MinT-prev.MaxT), e.MaxT-e.MinT)
		dst = PutBool(binary.LittleEndian.AppendUint64(dst, math.Float64bits(e.Last)), e.Gauge)
		dst, prev = binary.AppendVarint(dst, e.Before-prev.Before), e
	}
	return dst
}

func (d *Decoder) estimates(list []model.Estimate, irregular bool) []model.Estimate {
	e := model.Estimate{Irregular: irregular}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		e.MinT = e.MaxT + d.Varint()
		e.MaxT, e.Last, e.Gauge = e.MinT+d.Varint(), d.Float(), d.Bool()
		e.Before += d.Varint()
		list = append(list, e)
	}
	return list
}

// Columns appends a page to c.
func (d *Decoder) Columns(c *model.Columns) (more bool) {
	n, flags := d.Uvarint(), d.Byte()
	hasST := flags&pageStarts != 0
	if n > uint64(len(d.B)/9) {
		d.Bad = true
		return false
	}
	had := len(c.T)
	prev := int64(0)
	for ; n > 0 && !d.Bad; n-- {
		prev += d.Varint()
		c.T, c.V = append(c.T, prev), append(c.V, d.Float())
		if hasST {
			for len(c.ST) < had {
				c.ST = append(c.ST, 0)
			}
			c.ST = append(c.ST, d.Varint())
			had++
		}
	}
	prev = 0
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		prev += d.Varint()
		st := d.Varint()
		h, err := shard.DecodeHistogram(d.Bytes(), prev, st)
		if err != nil {
			d.Bad = true
			return false
		}
		c.Hist = append(c.Hist, h)
	}
	if flags&pageEstimates != 0 {
		c.Estimates = d.estimates(c.Estimates, flags&pageIrregular != 0)
	}
	return d.Bool()
}

// A read request can end with windows: first, step and width as varints, then count, need and fill as
// uvarints. Each page of the response then starts with:
//
//	uvarint bytes decoded, samples from statistics, samples from rollups; 0 except in the first page
//	uvarint number of counts (0, or one per float), each: uvarint samples that the float represents

// startsShift is the position of model.Windows.Starts in the need.
const startsShift = 8

// PutWindows appends w and fill. A zero w requests all samples, and is omitted for model.FillSpread.
func PutWindows(dst []byte, w model.Windows, fill model.Fill) []byte {
	if w == (model.Windows{}) && fill == model.FillSpread {
		return dst
	}
	dst = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(dst, w.First), w.Step), w.Width)
	return PutUvarints(dst, uint64(w.Count), uint64(w.Starts)<<startsShift|uint64(w.Need), uint64(fill))
}

func (d *Decoder) Windows() (model.Windows, model.Fill) {
	if len(d.B) == 0 {
		return model.Windows{}, model.FillSpread
	}
	w := model.Windows{First: d.Varint(), Step: d.Varint(), Width: d.Varint(), Count: d.Count()}
	need, fill := d.Uvarint(), d.Uvarint()
	starts := need >> startsShift
	need &= 1<<startsShift - 1
	w.Need = model.Need(need)
	w.Starts = model.Starts(starts)
	if starts > uint64(model.CounterStarts) || need == 0 && w != (model.Windows{}) || need > uint64(model.NeedAll) || fill > uint64(model.FillPoint) {
		d.Bad = true
	}
	return w, model.Fill(fill)
}

// PutWindowCounts encodes the start of the page from at to next.
func PutWindowCounts(dst []byte, c *model.Columns, at, next Offset) []byte {
	if at == (Offset{}) {
		dst = PutUvarints(dst, uint64(c.Bytes), uint64(c.Summarized), uint64(c.RolledUp))
	} else {
		dst = PutUvarints(dst, 0, 0, 0)
	}
	counts := c.N[min(at.Floats, len(c.N)):min(next.Floats, len(c.N))]
	dst = PutUvarints(dst, uint64(len(counts)))
	for _, n := range counts {
		dst = PutUvarints(dst, uint64(n))
	}
	return dst
}

// Page appends a page of the response to a read with these windows to c.
func (d *Decoder) Page(c *model.Columns, w model.Windows) (more bool) {
	if w == (model.Windows{}) {
		return d.Columns(c)
	}
	c.Bytes += int64(d.Uvarint())
	c.Summarized += int64(d.Uvarint())
	c.RolledUp += int64(d.Uvarint())
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		c.N = append(c.N, int32(d.Count()))
	}
	more = d.Columns(c)
	d.Bad = d.Bad || len(c.N) > 0 && len(c.N) != len(c.T)
	return more
}

// PutSelect encodes a list of shards and a request for them.
func PutSelect(dst []byte, shards []int, req *model.SelectRequest) []byte {
	return putRequest(PutShards(dst, shards), req)
}

func putRequest(dst []byte, req *model.SelectRequest) []byte {
	dst = binary.AppendVarint(binary.AppendVarint(dst, req.MinT), req.MaxT)
	dst = PutUvarints(dst, uint64(req.MaxSeries), uint64(len(req.Matchers)))
	for _, m := range req.Matchers {
		dst = PutBytes(PutBytes(PutUvarints(dst, uint64(m.Type)), m.Name), m.Value)
	}
	return dst
}

// SelectRequest decodes the shards and the request.
func (d *Decoder) SelectRequest() (shards []int, req *model.SelectRequest) {
	return d.Shards(), d.request()
}

// request decodes a request, whose matchers require CompileMatchers.
func (d *Decoder) request() *model.SelectRequest {
	req := &model.SelectRequest{MinT: d.Varint(), MaxT: d.Varint(), MaxSeries: int(d.Uvarint())}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		kind, name, value := d.Uvarint(), string(d.Bytes()), string(d.Bytes())
		if kind > uint64(labels.MatchNotRegexp) { // such a matcher would panic
			d.Bad = true
			return req
		}
		req.Matchers = append(req.Matchers, &labels.Matcher{Type: labels.MatchType(kind), Name: name, Value: value})
	}
	return req
}

// CompileMatchers compiles the matchers of decoded requests, and charges read for them.
func CompileMatchers(read *budget.Read, reqs ...*model.SelectRequest) error {
	for _, req := range reqs {
		for i, m := range req.Matchers {
			if m.Type == labels.MatchEqual || m.Type == labels.MatchNotEqual {
				continue
			}
			shrink, err := read.ReserveParse(budget.RegexpBytes(m.Value))
			if err != nil {
				return err
			}
			if req.Matchers[i], err = labels.NewMatcher(m.Type, m.Name, m.Value); err != nil {
				return rpc.ErrMessage
			}
			shrink()
		}
	}
	return nil
}

func PutExemplars(dst []byte, list []model.SeriesExemplars) []byte {
	dst = PutUvarints(dst, uint64(len(list)))
	for i := range list {
		dst = PutBytes(dst, model.AppendKey(nil, list[i].Labels))
		dst = PutUvarints(dst, uint64(len(list[i].Exemplars)))
		for _, e := range list[i].Exemplars {
			dst = binary.AppendVarint(dst, e.T)
			dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(e.Value))
			dst = PutBytes(dst, e.Labels)
		}
	}
	return dst
}

func (d *Decoder) Exemplars() (list []model.SeriesExemplars) {
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		s := model.SeriesExemplars{Labels: d.Labels()}
		for k := d.Uvarint(); k > 0 && !d.Bad; k-- {
			s.Exemplars = append(s.Exemplars, model.Exemplar{T: d.Varint(), Value: d.Float(), Labels: d.Bytes()})
		}
		list = append(list, s)
	}
	return list
}

// Key decodes a series key.
func (d *Decoder) Key() []byte {
	key := d.Bytes()
	if d.Bad || model.CheckKey(key) != nil {
		d.Bad = true
		return nil
	}
	return key
}

// Labels decodes the labels of a series key.
func (d *Decoder) Labels() labels.Labels { return model.KeyLabels(d.Key()) }
