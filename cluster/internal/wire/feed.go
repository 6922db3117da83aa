package wire

import (
	"encoding/binary"
	"math"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// The messages of a feed from another node:
//
//	KindFeed:      uvarint number (random, chosen by the client), uvarint buffer, the shards,
//	               matchers and series limit as in PutSelect; optional flag: the feed replaces
//	               one that has ended
//	   response:   flag: too many series match; uvarint the node's life
//	KindFeedPoll:  uvarint number
//	   response:   flag: too many series match; uvarint the last nudge that it covers; batch
//	KindFeedNudge: uvarint number, uvarint nudge, which increases
//	KindFeedClose: uvarint number
//
//	batch:  uvarint series, each: uvarint number, key
//	        uvarint samples, each: uvarint series, varint t minus the previous t, varint start
//	        time, flag: a histogram follows; 8 bytes, or the bytes of a histogram
//	        varint cut, uvarint lost, flag: reset
//	        uvarint shards, each: uvarint number, uvarint index applied
//
// The key of a series is sent once per feed, before its first sample.

func PutFeedBatch(dst []byte, b *model.FeedBatch, room int) []byte {
	dst = PutUvarints(dst, uint64(len(b.Series)))
	for i := range b.Series {
		dst = PutBytes(PutUvarints(dst, uint64(b.Series[i].ID)), model.AppendKey(nil, b.Series[i].Labels))
	}
	var samples []byte
	n, prev := 0, int64(0)
	for ; n < len(b.Samples) && len(samples) < room; n++ {
		x := &b.Samples[n]
		samples = PutUvarints(samples, uint64(x.Series))
		samples = binary.AppendVarint(binary.AppendVarint(samples, x.T-prev), x.ST)
		prev = x.T
		if samples = PutBool(samples, x.Hist != nil); x.Hist != nil {
			samples = PutBytes(samples, shard.AppendHistogram(nil, x.Hist))
		} else {
			samples = binary.LittleEndian.AppendUint64(samples, math.Float64bits(x.V))
		}
	}
	dst = append(PutUvarints(dst, uint64(n)), samples...)
	dst = binary.AppendVarint(dst, b.Cut)
	dst = appendFeedFlags(PutUvarints(dst, uint64(b.Lost)+uint64(len(b.Samples)-n)), b)
	dst = PutUvarints(dst, uint64(len(b.Applied)))
	for _, a := range b.Applied {
		dst = PutUvarints(dst, uint64(a.Shard), a.Index)
	}
	return dst
}

// Flags of an encoded feed batch.
const (
	feedReset = 1 << iota
	// feedExpired is followed by FeedBatch.Expired. Only retention rules set that, so every node
	// supports feature level 3.
	feedExpired
)

func appendFeedFlags(dst []byte, b *model.FeedBatch) []byte {
	var flags byte
	if b.Reset {
		flags = feedReset
	}
	if b.Expired == 0 {
		return append(dst, flags)
	}
	return binary.AppendVarint(append(dst, flags|feedExpired), b.Expired)
}

func (d *Decoder) FeedBatch(b *model.FeedBatch) {
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		b.Series = append(b.Series, model.FeedSeries{ID: d.seriesID(), Labels: d.Labels()})
	}
	prev := int64(0)
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		x := model.FeedSample{Series: d.seriesID()}
		prev += d.Varint()
		x.T, x.ST = prev, d.Varint()
		if d.Bool() {
			h, err := shard.DecodeHistogram(d.Bytes(), x.T, x.ST)
			if err != nil {
				d.Bad = true
				return
			}
			x.Hist = &h
		} else {
			x.V = d.Float()
		}
		b.Samples = append(b.Samples, x)
	}
	b.Cut = d.Varint()
	lost := d.Uvarint()
	if lost > math.MaxInt64 {
		d.Bad = true
		return
	}
	flags := d.Byte()
	if b.Lost, b.Reset = int64(lost), flags&feedReset != 0; flags&feedExpired != 0 {
		b.Expired = d.Varint()
	}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		b.Applied = append(b.Applied, model.ShardIndex{Shard: d.Count(), Index: d.Uvarint()})
	}
}
