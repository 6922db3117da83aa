package relabeler

import (
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// enforce returns the result and the canonical labels of the series that a storage would accept.
func enforce(t *testing.T, p *Policy, b *model.Batch) (res model.AppendResult, stored []string) {
	r, err := New(slog.New(slog.DiscardHandler), nil)
	require.NoError(t, err)
	res, err = store(r.Enforce(p, b), func(b *model.Batch) (res model.AppendResult, _ error) {
		for i, s := range b.Series {
			if key, err := model.CanonicalKey(nil, s.Key); err != nil {
				res.Rejected = append(res.Rejected, model.Rejection{Series: i, Err: err})
			} else {
				stored = append(stored, model.KeyLabels(key).String())
			}
		}
		for _, m := range b.Metadata {
			stored = append(stored, m.Metric)
		}
		return res, nil
	})
	require.NoError(t, err)
	return res, stored
}

func mustScope(t *testing.T, selectors ...string) *scope.Scope {
	s, err := scope.Parse(selectors)
	require.NoError(t, err)
	return s
}

// randomKey returns a key whose labels may be unsorted, repeated, empty, long or unusually encoded.
func randomKey(r *rand.Rand) []byte {
	key := model.AppendKeyLabel(nil, nameLabel, "m")
	for range r.IntN(5) {
		name, value := []string{"A", "a", "ab", "b", "c", "z"}[r.IntN(6)], []string{"1", "1", "2", "", string(make([]byte, 118+r.IntN(10)))}[r.IntN(5)]
		if len(value) > 1 || r.IntN(10) > 0 {
			key = model.AppendKeyLabel(key, name, value)
		} else { // the value before the name
			key = append(append(key, 0x0a, byte(4+len(name)+len(value)), 0x12, byte(len(value))), value...)
			key = append(append(key, 0x0a, byte(len(name))), name...)
		}
	}
	return key[:len(key)-r.IntN(20)/19]
}

// TestPolicyMatchesDecodedLabels compares the work on raw keys with the same steps on decoded labels.
func TestPolicyMatchesDecodedLabels(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, s := range []*scope.Scope{
		nil, mustScope(t, `{a="1"}`), mustScope(t, `{a="1",A="2",z="1"}`), mustScope(t, `{a!="2"}`), mustScope(t, `{b=""}`),
		mustScope(t, `{a="1",b=~"1|2"}`, `{a="1",c!~".+"}`).Narrow(mustScope(t, `{z!="1"}`, `{ab="1"}`)), mustScope(t, `{a="1"}`).Narrow(mustScope(t, `{a="2"}`)),
	} {
		for _, overrides := range []map[string]string{{"c": "1"}, {"a": "1"}, {"b": "", "z": "2"}, {"other": "1"}} {
			var b model.Batch
			var want []string
			var wantRejected, rejected []int
			for i := range 2000 {
				b.Series = append(b.Series, model.BatchSeries{Key: randomKey(r)})
				key, err := model.CanonicalKey(nil, b.Series[i].Key)
				builder := labels.NewBuilder(s.Fixed())
				model.KeyLabels(key).Range(func(l labels.Label) { builder.Set(l.Name, l.Value) })
				for name, value := range overrides {
					builder.Set(name, value)
				}
				if err == nil && s.Matches(builder.Labels()) {
					want = append(want, builder.Labels().String())
				} else {
					wantRejected = append(wantRejected, i)
				}
			}
			res, stored := enforce(t, NewPolicy(overrides, s.Fixed(), s), &b)
			for _, x := range res.Rejected {
				rejected = append(rejected, x.Series)
			}
			require.Equal(t, wantRejected, rejected, "%s %v", s, overrides)
			require.Equal(t, want, stored, "%s %v", s, overrides)
		}
	}
}

// A key that stays canonical can be found by its raw bytes.
func TestPolicyKeepsKeysCanonical(t *testing.T) {
	p := NewPolicy(nil, labels.FromStrings("A", "1", "b", "2", "z", "3"), nil)
	key := model.AppendKey(nil, labels.FromStrings(nameLabel, "m", "a", "1", "c", "1"))
	require.True(t, p.scan(key))
	require.Equal(t, model.AppendKey(nil, labels.FromStrings("A", "1", nameLabel, "m", "a", "1", "b", "2", "c", "1", "z", "3")), p.complete(key, new([]byte)))
}

func TestPolicyReportsMergedSeries(t *testing.T) {
	b := model.Batch{T: []int64{1, 1, 2}, V: []float64{1, 2, 3}}
	for i, team := range []string{"a", "b", "c"} {
		b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings(nameLabel, "m", "team", team)), From: i, To: i + 1})
	}
	res, _ := enforce(t, NewPolicy(map[string]string{"team": "a"}, labels.EmptyLabels(), nil), &b)
	require.Equal(t, []model.Rejection{{Series: 1, Err: ErrCollision}}, res.Rejected)

	b.Series = b.Series[:2]
	b.Series[1].Key = model.AppendKeyLabel(nil, nameLabel, "m") // The label is added instead of replaced.
	res, _ = enforce(t, NewPolicy(map[string]string{"team": "a"}, labels.EmptyLabels(), nil), &b)
	require.Equal(t, []model.Rejection{{Series: 1, Err: ErrCollision}}, res.Rejected)
}

func TestPolicyChecksMetadataNames(t *testing.T) {
	b := model.Batch{Metadata: []model.Metadata{{Metric: "shop_a"}, {Metric: "other"}, {Metric: "h", Type: "histogram"}}}
	res, stored := enforce(t, NewPolicy(nil, labels.EmptyLabels(), mustScope(t, `{__name__=~"shop_.*",a="1"}`, `h_bucket`)), &b)
	require.Equal(t, []string{"shop_a", "h"}, stored)
	require.Equal(t, []model.MetadataRejection{{Metadata: 1, Err: errMetadataScope}}, res.Undescribed)
}
