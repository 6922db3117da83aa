package standby

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// expiryMargin is the remaining lifetime on the sender below which a sample counts as expired.
const expiryMargin = time.Minute

// retentionRule is a part of the retention policy of a side. The first rule that matches a series applies.
type retentionRule struct {
	Match shard.Matchers `json:"match"` // empty: all series
	Keep  int64          `json:"keep"`  // in milliseconds; 0: forever
}

// retentionRulesOf returns a recorded policy as rules, of which the last matches all series.
func retentionRulesOf(policy engine.RetentionSettings) (rules []retentionRule) {
	for _, r := range policy.Rules {
		keep := cmp.Or(r.Keep, policy.Retention)
		rules = append(rules, retentionRule{Match: r.Matchers, Keep: max(keep, 0).Milliseconds()})
	}
	return append(rules, retentionRule{Keep: max(policy.Retention, 0).Milliseconds()})
}

// retainedFrom returns the oldest timestamp of a series that a side keeps beyond expiryMargin.
func retainedFrom(rules []retentionRule, key []byte, now time.Time) int64 {
	i := slices.IndexFunc(rules, func(r retentionRule) bool { return r.Match.Fit(key) })
	if i < 0 || rules[i].Keep == 0 {
		return math.MinInt64
	}
	return now.Add(expiryMargin).UnixMilli() - rules[i].Keep
}

func isTooOld(r model.Rejection) bool { return errors.Is(r.Err, model.ErrTooOld) }

// withoutExpired removes the rejections of a batch that affect only samples that have expired on the sender too. It has
// such samples until its next compaction. Any other sample that is too old for this side is a gap.
//
// A rejection does not identify its samples, so those that the sender keeps are stored again, which has no other effect.
func (s *Service) withoutExpired(ctx context.Context, b *model.Batch, activeFrom int64, rejected []model.Rejection) ([]model.Rejection, error) {
	if !slices.ContainsFunc(rejected, isTooOld) {
		return rejected, nil
	}
	sender := s.contact.Load().peer
	if !s.view.Load().isPairedWith(sender.identity) {
		return nil, errPeerUnconfirmed
	}
	others := slices.DeleteFunc(slices.Clone(rejected), isTooOld)

	var retained model.Batch
	var positions []int // in b
	for _, r := range rejected {
		entry := b.Series[r.Series]
		from := retainedFrom(sender.Retention, entry.Key, s.o.Node.Now())
		isRetained := func(t int64) bool { return t >= from }
		if isTooOld(r) && hasTimestamp(b, entry, isRetained) {
			copySeries(&retained, b, entry, isRetained)
			positions = append(positions, r.Series)
		}
	}
	if len(positions) == 0 {
		return others, nil
	}
	res, err := s.o.DB.AppendCopy(ctx, &retained, activeFrom)
	if err != nil {
		return nil, err
	}
	for _, r := range res.Rejected {
		if isTooOld(r) {
			others = append(others, model.Rejection{Series: positions[r.Series], Err: r.Err})
		}
	}
	return others, nil
}

// hasTimestamp reports whether selects returns true for a sample or a downsampled interval of an entry.
func hasTimestamp(b *model.Batch, entry model.BatchSeries, selects func(t int64) bool) bool {
	return slices.ContainsFunc(b.T[entry.From:entry.To], selects) ||
		slices.ContainsFunc(b.Hist[entry.HFrom:entry.HTo], func(h model.HistogramSample) bool { return selects(h.T) }) ||
		slices.ContainsFunc(b.Exemplars[entry.EFrom:entry.ETo], func(e model.Exemplar) bool { return e.IsSummary() && selects(e.T) })
}
