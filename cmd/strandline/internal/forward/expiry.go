package forward

import (
	"math"
	"slices"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// earlierCutoffs returns the minimum of each cutoff. A cutoff moves back when the retention is increased.
func earlierCutoffs(a, b shard.TailCutoffs) shard.TailCutoffs {
	return shard.TailCutoffs{
		Retention:     min(a.Retention, b.Retention),
		Rules:         earlierRuleCutoffs(a.Rules, b.Rules),
		Downsampling:  earlierRuleCutoffs(a.Downsampling, b.Downsampling),
		Deduplication: min(a.Deduplication, b.Deduplication),
	}
}

func earlierRuleCutoffs(a, b []int64) (earlier []int64) {
	for i := range min(len(a), len(b)) {
		earlier = append(earlier, min(a[i], b[i]))
	}
	return earlier
}

// ruleCutoff returns the cutoff of a rule, which has none if it did not exist yet.
func ruleCutoff(cutoffs []int64, i int) int64 {
	if i >= len(cutoffs) {
		return math.MinInt64
	}
	return cutoffs[i]
}

// selectsReplica reports whether relabeling drops series by the label that distinguishes the senders of an HA pair.
func selectsReplica(rules []*relabel.Config, replicaLabel string) bool {
	return slices.ContainsFunc(rules, func(r *relabel.Config) bool {
		drops := slices.Contains([]relabel.Action{relabel.Keep, relabel.Drop, relabel.KeepEqual, relabel.DropEqual}, r.Action)
		return drops && slices.Contains(r.SourceLabels, commonmodel.LabelName(replicaLabel))
	})
}

// expiredPart returns the longest part of a pending range that a cutoff has passed since the samples were written. Samples
// that were already older than a cutoff then were rejected, or belong to series that it does not apply to. Deduplication
// only affects a destination that receives one replica of an HA pair.
func expiredPart(pending model.TimeRange, then, now shard.TailCutoffs, oneReplica bool) (part model.TimeRange, found bool) {
	check := func(from, to int64) {
		from = max(from, pending.MinT, 0) // a joined range can begin at math.MinInt64
		if from >= to || from > pending.MaxT {
			return
		}
		r := model.TimeRange{MinT: from, MaxT: min(to-1, pending.MaxT)}
		if !found || r.MaxT-r.MinT > part.MaxT-part.MinT {
			part = r
			found = true
		}
	}
	check(then.Retention, now.Retention)
	for i, cutoff := range now.Rules {
		check(ruleCutoff(then.Rules, i), cutoff)
	}
	for i, cutoff := range now.Downsampling {
		check(ruleCutoff(then.Downsampling, i), cutoff)
	}
	if oneReplica {
		check(then.Deduplication, now.Deduplication)
	}
	return part, found
}

// countExpired reports a time range of one shard's backlog that retention or downsampling has passed. The number of its
// samples is unknown, because they can no longer be read.
func (d *destination) countExpired(r model.TimeRange) {
	seconds := float64(r.MaxT-r.MinT+1) / 1000
	d.metrics.expired.Add(seconds / float64(d.o.Shards.Layout().Shards))
	span := model.Span(r.MinT, r.MaxT)
	if d.noteExpiry(span) {
		d.log.Warn("retention or downsampling removed samples before remote write sent them", "samples_between", span)
	}
}

// noteExpiry records an expired range, and reports whether to log it.
func (d *destination) noteExpiry(span string) bool {
	now := d.o.Node.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.expiry = span
	d.mu.expired = now
	return logIsDue(&d.mu.expiryLogged)
}
