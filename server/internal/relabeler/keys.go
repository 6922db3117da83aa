package relabeler

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/shard/model"
)

// Keys relabels series that leave the server. Unlike a Relabeler, it rejects nothing: the receiver decides which
// labels it accepts. It is safe for concurrent use.
type Keys struct {
	rules []*relabel.Config
	cache *cache
}

// NewKeys returns a Keys whose cache uses at most cacheBytes. The rules must be validated, and must not be changed afterwards.
func NewKeys(rules []*relabel.Config, cacheBytes int64) *Keys {
	return &Keys{rules: rules, cache: newCache(cacheBytes, time.Now())}
}

// Append appends the result for a canonical key to dst, or nothing if the rules drop the series. now is the current time.
func (k *Keys) Append(dst, key []byte, now time.Time) []byte {
	items := []item{{id: k.cache.fingerprint(key)}}
	k.cache.lookup(items, now)
	if items[0].outcome == nil {
		items[0].outcome = k.evaluate(key).compact()
		k.cache.insert(items, []int{0}, now)
	}
	switch o := items[0].outcome; {
	case o.dropped:
		return dst
	case o.edit == "":
		return append(dst, key...)
	default:
		return o.appendKey(dst, key)
	}
}

func (k *Keys) evaluate(key []byte) (o outcome) {
	input := model.KeyLabels(key)
	b := labels.NewBuilder(input)
	keep := relabel.ProcessBuilder(b, k.rules...)
	output := b.Labels()
	switch {
	case !keep || output.IsEmpty():
		o.dropped = true
	case !labels.Equal(input, output):
		o.setEdit(key, output)
	}
	return o
}
