package scraper

import (
	"errors"
	"fmt"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// retryDelay is the pause before a write is repeated.
	retryDelay = 250 * time.Millisecond
	// A scrape with many new series is written in up to maxParts parts, with about partKeyBytes of new labels each.
	partKeyBytes = 1 << 20
	maxParts     = 16
	// completionTime is how long the remaining parts of a scrape are retried once its first part is stored.
	completionTime = 5 * time.Minute
)

// write is a batch of a target.
type write struct {
	batch       *model.Batch
	unit, grant uint64 // see Lease.Grant
	// reportsAbsence means that the batch has stale markers or an up sample of 0. Each attempt then needs a confirmation that
	// no other node has taken over, because that node may have scraped the target successfully meanwhile.
	reportsAbsence bool
	relabeled      bool           // the keys are those in the storage, so write-relabel-configs must not apply again
	merge          bool           // it shares a write with other scrapes; see rounds.go
	deadline       time.Time      // for retries
	reserve        *model.Reserve // for new series beyond the series limits; overrides merge
}

// writeScrape stores the batch of a scrape. The storage copies the labels of new series several times, so the first scrape of a
// large target is split. A scrape with stale markers is not, because queries would see old and new series together.
func (t *term) writeScrape(w write, newKeyBytes int) (total model.AppendResult, _ error) {
	b := w.batch
	parts := min(newKeyBytes/partKeyBytes, maxParts, len(b.Series))
	if w.reportsAbsence || parts < 2 {
		return t.write(w)
	}
	part := *b
	w.batch = &part
	giveUp := time.Now().Add(completionTime)
	for i := range parts {
		from, to := i*len(b.Series)/parts, (i+1)*len(b.Series)/parts
		part.Series = b.Series[from:to]
		part.Refs = b.Refs[from:to]
		res, err := t.write(w)
		// The earlier parts cannot be taken back, so the scrape is completed even if that delays the next one.
		for err != nil && i > 0 && time.Now().Before(giveUp) && clock.Sleep(t.ctx, clock.Real{}, retryDelay) {
			res, err = t.write(w)
		}
		if err != nil {
			return total, err
		}
		for _, r := range res.Rejected {
			total.Rejected = append(total.Rejected, model.Rejection{Series: from + r.Series, Err: r.Err})
		}
		total.Undescribed = append(total.Undescribed, res.Undescribed...)
		part.Metadata = nil
	}
	return total, nil
}

// write stores a batch, except for the series of unavailable shards, and retries temporary failures until its deadline.
func (t *term) write(w write) (model.AppendResult, error) {
	for {
		res, err := t.attempt(w)
		if err != nil && t.ctx.Err() != nil {
			return res, errMoved
		}
		if !isTemporary(err) || w.deadline.Sub(t.scraper.o.Node.Now()) < retryDelay {
			return res, err
		}
		clock.Sleep(t.ctx, clock.Real{}, retryDelay)
	}
}

// isTemporary reports whether a failed write should be retried.
func isTemporary(err error) bool {
	return errors.Is(err, model.ErrOverloaded) || errors.Is(err, model.ErrUnavailable)
}

// attempt tries a write once.
func (t *term) attempt(w write) (model.AppendResult, error) {
	o := &t.scraper.o
	if err := t.ctx.Err(); err != nil {
		return model.AppendResult{}, err
	}
	if w.reportsAbsence && o.inCluster() {
		confirmed, err := o.lease().Confirm(t.ctx, w.unit, w.grant)
		if err != nil {
			return model.AppendResult{}, fmt.Errorf("%w: %w", errUnconfirmed, err)
		}
		if !confirmed {
			return model.AppendResult{}, errMoved
		}
	}
	if w.relabeled {
		return ingest.PartialAppender{Next: o.DirectAppender, Unavailable: o.Node.UnavailableSeries}.Append(t.ctx, w.batch)
	}
	to := ingest.PartialAppender{Next: o.Appender, Unavailable: o.Node.UnavailableSeries, StoredKey: o.StoredKey}
	if w.reserve != nil {
		return to.Append(model.WithReserve(t.ctx, *w.reserve), w.batch)
	}
	if w.merge {
		return t.merger.append(t.ctx, to, w.batch)
	}
	return to.Append(t.ctx, w.batch)
}

// reportLosses counts the samples that are missing from a stored scrape, and returns the reason. The write path counts and logs
// the series that it rejects.
func (s *Scraper) reportLosses(duplicates int, res model.AppendResult) error {
	s.metrics.duplicates.Add(float64(duplicates))
	for _, r := range res.Rejected {
		if errors.Is(r.Err, ingest.ErrNoQuorum) { // it has not reached the write path
			s.metrics.unwritten.Inc()
		}
	}
	switch {
	case len(res.Rejected) > 0:
		return fmt.Errorf("%s rejected; first error: %w", english.Plural(len(res.Rejected), "series was", "series were"), res.Rejected[0].Err)
	case duplicates > 0:
		return fmt.Errorf("dropped %s whose series occurs more than once after metric relabeling", english.Plural(duplicates, "sample", ""))
	case len(res.Undescribed) > 0:
		return fmt.Errorf("the metadata of %s was rejected; first error: %w", english.Plural(len(res.Undescribed), "metric", ""), res.Undescribed[0].Err)
	}
	return nil
}
