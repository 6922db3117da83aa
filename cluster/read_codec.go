package cluster

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// A piece of a series between nodes:
//
//	uvarint floats, byte flags: 1 if start times follow, 2 if estimates do
//	floats times: varint t minus the previous t, value as 8 bytes, [varint start time]
//	uvarint histograms, each: varint t minus the previous t, varint start time, bytes
//	if estimates, which only the last piece has: uvarint n, n times: varint MinT minus the previous MaxT,
//	  varint MaxT minus MinT, Last as 8 bytes, flag Gauge, varint Before minus the previous Before
//	flag: the series goes on in the next piece
//
// Times start from 0. The bytes of a histogram are those of a shard's log.

// Flags of a piece. Estimates exist only once every node supports engine.LevelRules.
const (
	pieceStarts = 1 << iota
	pieceEstimates
)

// pieceOf is where a piece of a series begins.
type pieceOf struct{ floats, hists int }

// putColumns encodes from a place on until room bytes are used; next is where the rest
// begins, and more whether there is any.
func putColumns(dst []byte, c *model.Columns, at pieceOf, room int) (_ []byte, next pieceOf, more bool) {
	end := len(dst) + room
	const each = 2*binary.MaxVarintLen64 + 8 // at most
	floats := min(len(c.T)-at.floats, max(1, room/each))
	hasST := len(c.ST) > 0
	dst = putBool(putUvarints(dst, uint64(floats)), hasST)
	flags := len(dst) - 1
	prev := int64(0)
	for i := at.floats; i < at.floats+floats; i++ {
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
	next = pieceOf{at.floats + floats, at.hists}
	var hists []byte
	prev = 0
	n := 0
	for next.floats == len(c.T) && next.hists < len(c.Hist) && (n == 0 || len(dst)+len(hists) < end) {
		h := &c.Hist[next.hists]
		hists = binary.AppendVarint(binary.AppendVarint(hists, h.T-prev), h.ST)
		hists = putBytes(hists, engine.AppendHistogram(nil, h))
		prev, next.hists, n = h.T, next.hists+1, n+1
	}
	dst = append(putUvarints(dst, uint64(n)), hists...)
	more = next.floats < len(c.T) || next.hists < len(c.Hist)
	if !more && len(c.Estimates) > 0 {
		dst[flags] |= pieceEstimates
		dst = putEstimates(dst, c.Estimates)
	}
	return putBool(dst, more), next, more
}

func putEstimates(dst []byte, list []model.Estimate) []byte {
	dst = putUvarints(dst, uint64(len(list)))
	var prev model.Estimate
	for _, e := range list {
		dst = binary.AppendVarint(binary.AppendVarint(dst, e.MinT-prev.MaxT), e.MaxT-e.MinT)
		dst = putBool(binary.LittleEndian.AppendUint64(dst, math.Float64bits(e.Last)), e.Gauge)
		dst, prev = binary.AppendVarint(dst, e.Before-prev.Before), e
	}
	return dst
}

func (d *decoder) estimates(list []model.Estimate) []model.Estimate {
	var e model.Estimate
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		e.MinT = e.MaxT + d.Varint()
		e.MaxT, e.Last, e.Gauge = e.MinT+d.Varint(), d.Float(), d.bool()
		e.Before += d.Varint()
		list = append(list, e)
	}
	return list
}

// columns appends a piece to c.
func (d *decoder) columns(c *model.Columns) (more bool) {
	n, flags := d.Uvarint(), d.Byte()
	hasST := flags&pieceStarts != 0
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
		h, err := engine.DecodeHistogram(d.Bytes(), prev, st)
		if err != nil {
			d.Bad = true
			return false
		}
		c.Hist = append(c.Hist, h)
	}
	if flags&pieceEstimates != 0 {
		c.Estimates = d.estimates(c.Estimates)
	}
	return d.bool()
}

// A read request can end with windows: first, step and width as varints, then count, need and fill as
// uvarints. Older nodes reject it. Each piece of the response then starts with:
//
//	uvarint bytes decoded, samples from statistics, samples from rollups; 0 except in the first piece
//	uvarint number of counts (0, or one per float), each: uvarint samples that the float represents

// putWindows appends w and fill. A zero w requests all samples, and is omitted for model.FillSpread.
func putWindows(dst []byte, w model.Windows, fill model.Fill) []byte {
	if w == (model.Windows{}) && fill == model.FillSpread {
		return dst
	}
	dst = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(dst, w.First), w.Step), w.Width)
	return putUvarints(dst, uint64(w.Count), uint64(w.Need), uint64(fill))
}

func (d *decoder) windows() (model.Windows, model.Fill) {
	if len(d.B) == 0 {
		return model.Windows{}, model.FillSpread
	}
	w := model.Windows{First: d.Varint(), Step: d.Varint(), Width: d.Varint(), Count: d.count()}
	need, fill := d.Uvarint(), d.Uvarint()
	if w.Need = model.Need(need); need == 0 && w != (model.Windows{}) || need > uint64(model.NeedAll) || fill > uint64(model.FillPoint) {
		d.Bad = true
	}
	return w, model.Fill(fill)
}

// putWindowCounts encodes the start of the piece from at to next.
func putWindowCounts(dst []byte, c *model.Columns, at, next pieceOf) []byte {
	if at == (pieceOf{}) {
		dst = putUvarints(dst, uint64(c.Bytes), uint64(c.Summarized), uint64(c.RolledUp))
	} else {
		dst = putUvarints(dst, 0, 0, 0)
	}
	counts := c.N[min(at.floats, len(c.N)):min(next.floats, len(c.N))]
	dst = putUvarints(dst, uint64(len(counts)))
	for _, n := range counts {
		dst = putUvarints(dst, uint64(n))
	}
	return dst
}

// piece appends a piece of the response to a read with these windows to c.
func (d *decoder) piece(c *model.Columns, w model.Windows) (more bool) {
	if w == (model.Windows{}) {
		return d.columns(c)
	}
	c.Bytes += int64(d.Uvarint())
	c.Summarized += int64(d.Uvarint())
	c.RolledUp += int64(d.Uvarint())
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		c.N = append(c.N, int32(d.count()))
	}
	more = d.columns(c)
	d.Bad = d.Bad || len(c.N) > 0 && len(c.N) != len(c.T)
	return more
}

// putSelect encodes what to read of which shards.
func putSelect(dst []byte, shards []int, reqs ...*model.SelectRequest) []byte {
	dst = putShards(dst, shards)
	for _, req := range reqs {
		dst = binary.AppendVarint(binary.AppendVarint(dst, req.MinT), req.MaxT)
		dst = putUvarints(dst, uint64(req.MaxSeries), uint64(len(req.Matchers)))
		for _, m := range req.Matchers {
			dst = putBytes(putBytes(putUvarints(dst, uint64(m.Type)), m.Name), m.Value)
		}
	}
	return dst
}

// selectRequest decodes the shards and the first request.
func (d *decoder) selectRequest() (shards []int, req *model.SelectRequest) {
	return d.shards(), d.request(nil)
}

// selectRequests decodes the shards and all requests, which end the message.
func (d *decoder) selectRequests() (shards []int, reqs []*model.SelectRequest, together string) {
	for shards = d.shards(); len(reqs) == 0 || len(d.B) > 0 && !d.Bad; {
		reqs = append(reqs, d.request(&together))
	}
	return shards, reqs, together
}

// matchLimit is the type of a pseudo matcher in KindSelect, which older nodes reject with rpc.ErrMessage.
// Its value is model.SelectRequest.Limit in decimal, and its name is the label called together.
const matchLimit = labels.MatchNotRegexp + 1

// withLimits returns the requests for putSelect that carry their limits, if all have one.
func withLimits(reqs []*model.SelectRequest, together string) []*model.SelectRequest {
	out := make([]*model.SelectRequest, len(reqs))
	for i, req := range reqs {
		if !req.Limited() {
			return reqs
		}
		out[i] = new(*req)
		out[i].Matchers = append(slices.Clip(req.Matchers), &labels.Matcher{Type: matchLimit, Name: together, Value: strconv.Itoa(req.Limit)})
	}
	return out
}

// request decodes a request. It accepts a limit only if together is not nil.
func (d *decoder) request(together *string) *model.SelectRequest {
	req := &model.SelectRequest{MinT: d.Varint(), MaxT: d.Varint(), MaxSeries: int(d.Uvarint())}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		kind, name, value := d.Uvarint(), string(d.Bytes()), string(d.Bytes())
		if kind == uint64(matchLimit) && together != nil {
			limit, err := strconv.Atoi(value)
			req.Limit, *together, d.Bad = limit, name, d.Bad || err != nil || limit <= 0
			continue
		}
		m, err := labels.NewMatcher(labels.MatchType(kind), name, value)
		if err != nil || kind > uint64(labels.MatchNotRegexp) { // of which nothing could be asked
			d.Bad = true
			return req
		}
		req.Matchers = append(req.Matchers, m)
	}
	return req
}

func putExemplars(dst []byte, list []model.SeriesExemplars) []byte {
	dst = putUvarints(dst, uint64(len(list)))
	for i := range list {
		dst = putBytes(dst, model.AppendKey(nil, list[i].Labels))
		dst = putUvarints(dst, uint64(len(list[i].Exemplars)))
		for _, e := range list[i].Exemplars {
			dst = binary.AppendVarint(dst, e.T)
			dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(e.Value))
			dst = putBytes(dst, e.Labels)
		}
	}
	return dst
}

func (d *decoder) exemplars() (list []model.SeriesExemplars) {
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		s := model.SeriesExemplars{Labels: d.labels()}
		for k := d.Uvarint(); k > 0 && !d.Bad; k-- {
			s.Exemplars = append(s.Exemplars, model.Exemplar{T: d.Varint(), Value: d.Float(), Labels: d.Bytes()})
		}
		list = append(list, s)
	}
	return list
}

// labels reads a key.
func (d *decoder) labels() labels.Labels {
	key := d.Bytes()
	if d.Bad || model.CheckKey(key) != nil {
		d.Bad = true
		return labels.EmptyLabels()
	}
	return model.KeyLabels(key)
}
