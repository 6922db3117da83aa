package standby

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// activeAge is the age of its last sample from which a series in a backlog does not count as active. One that has not
// ended becomes active with its next sample.
const activeAge = time.Minute

// backlogWait is how long a request of a former primary waits for its turn. It leaves most of the sender's timeout for the work.
const backlogWait = 10 * time.Second

// admitSamples returns an error unless this side can store a request of a sender now. Otherwise, the caller must call release.
//
// A primary admits one request at a time, because it reads each series of a backlog before it writes it. The nodes of a
// former primary would otherwise take all capacity for writes, and the CPU time and memory of scrapes and rules.
func (s *Service) admitSamples(sender identity, maxWait time.Duration) (release func(), _ error) {
	if s.contact.Load().isPeerOutdated() {
		return nil, errOutdatedPeer
	}

	release = func() {}
	if s.view.Load().Role == Primary {
		select {
		case s.backlogSlot <- struct{}{}:
			release = func() { <-s.backlogSlot }
		case <-time.After(maxWait):
			return nil, errBacklogBusy
		}
	}
	if err := s.view.Load().accepts(sender); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// sampleClient sends samples only after a response of the peer has shown that this side is not rolled back. It checks
// each attempt, because a retry can be the first request that reaches the peer.
type sampleClient struct{ *Service }

// Do implements remotewrite.Client.
func (c sampleClient) Do(r *http.Request) (*http.Response, error) {
	last := c.contact.Load()
	v := c.view.Load()
	switch {
	case last.isPeerOutdated():
		return nil, last.err
	case !v.isPairedWith(last.peer.identity):
		return nil, cmp.Or(last.err, errPeerUnconfirmed)
	case v.RolledBack || v.isBehind(&last.peer):
		return nil, cmp.Or[error](last.err, errRolledBack)
	}
	return c.peer.Do(r)
}

// sampleReceiver stores the samples of one request of the peer.
type sampleReceiver struct {
	*Service
	isBacklog bool
	isDemoted bool // the sender is a former primary
}

// Append implements ingest.Appender.
func (r sampleReceiver) Append(ctx context.Context, b *model.Batch) (res model.AppendResult, err error) {
	wanted := new(*b)
	wanted.Metadata, err = r.withoutPlaceholders(ctx, b.Metadata)
	if err != nil {
		return res, err
	}
	v := r.view.Load()
	if v.Role == Primary && r.isDemoted {
		if wanted, err = r.withoutLateResults(ctx, v, wanted); err != nil {
			return res, err
		}
	}
	if v.Role == Primary {
		if wanted, err = r.withoutSuperseded(ctx, v, wanted); err != nil {
			return res, err
		}
	}
	activeFrom := int64(math.MinInt64)
	if r.isBacklog {
		activeFrom = r.o.Node.Now().Add(-activeAge).UnixMilli()
	}
	if res, err = r.o.DB.AppendCopy(ctx, wanted, activeFrom); err != nil {
		return res, err
	}
	if res.Rejected, err = r.withoutExpired(ctx, wanted, activeFrom, res.Rejected); err != nil {
		return res, err
	}
	if len(res.Rejected) == 0 { // Samples that are omitted or have expired count as delivered.
		countAll(b, &res)
	}
	return res, nil
}

// withoutPlaceholders replaces each entry that only declares deltas with the stored one, if there is any. A side creates
// such an entry, which has no help text, when samples arrive before their metadata.
func (r sampleReceiver) withoutPlaceholders(ctx context.Context, entries []model.Metadata) ([]model.Metadata, error) {
	entries = slices.Clone(entries)
	for i, md := range entries {
		if !temporality.IsDeltaKey(md.Metric) || md.Help != "" || md.Unit != "" {
			continue
		}
		stored, err := r.o.DB.Metadata(ctx, md.Metric)
		if err != nil {
			return nil, err
		}
		if at := slices.IndexFunc(stored, func(x model.Metadata) bool { return x.Metric == md.Metric }); at >= 0 {
			entries[i] = stored[at]
		}
	}
	return entries, nil
}

// countAll sets the counts of a result to those of a whole batch.
func countAll(b *model.Batch, res *model.AppendResult) {
	res.Samples = len(b.T)
	res.Histograms = len(b.Hist)
	res.Exemplars = 0
	for _, e := range b.Exemplars {
		if e.IsSummary() {
			res.Samples += len(e.Summary().T)
		} else {
			res.Exemplars++
		}
	}
}
