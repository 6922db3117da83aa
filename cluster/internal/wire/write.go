package wire

import "github.com/strandline-db/strandline/shard"

// PutOutcome encodes the result of a forwarded operation, without its irregular series.
func PutOutcome(dst []byte, index uint64, r *shard.Result) []byte {
	dst = PutUvarints(dst, index, uint64(len(r.Refused)))
	for _, x := range r.Refused {
		dst = PutBool(PutUvarints(dst, uint64(x.Series)), x.Gone)
	}
	dst = PutUvarints(dst, uint64(len(r.TooOld)))
	for _, x := range r.TooOld {
		dst = PutUvarints(dst, uint64(x.Series), uint64(x.Samples), uint64(x.Histograms), uint64(x.Exemplars))
	}
	if r.Shards > 0 { // only after a split, which every node supports by then
		dst = PutUvarints(dst, uint64(r.Shards))
	}
	return dst
}

func (d *Decoder) Outcome() (index uint64, r shard.Result) {
	index = d.Uvarint()
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		r.Refused = append(r.Refused, shard.Refusal{Series: d.Count(), Gone: d.Bool()})
	}
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		x := shard.Loss{Series: d.Count()}
		x.Samples = d.Count()
		x.Histograms = d.Count()
		x.Exemplars = d.Count()
		r.TooOld = append(r.TooOld, x)
	}
	if len(d.B) > 0 {
		r.Shards = d.Count()
	}
	return index, r
}
