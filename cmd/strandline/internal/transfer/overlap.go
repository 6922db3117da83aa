package transfer

import (
	"math"

	"github.com/strandline-db/strandline/cmd/strandline/internal/overlap"
	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

// SkipOverlap makes the server skip the periods in which it has its own samples of a series, if it supports that.
// It may be called once, before Send.
func (s *Sender) SkipOverlap() (supported bool, err error) {
	supported, err = s.importer.CanSkipOverlap(s.ctx)
	if supported {
		s.sentPeriods = new(overlap.SeriesCache[sentPeriod])
	}
	return supported, s.explain(err)
}

// Skipped returns the number of samples that the server skipped because of SkipOverlap.
func (s *Sender) Skipped() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.skipped
}

// sentPeriod is the time range of the samples of a series that the server was requested to check.
type sentPeriod struct {
	period
	flushes int // Sender.flushes when it was last extended
}

func (p period) contains(t int64) bool { return p.minT <= t && t <= p.maxT }

func (p period) with(t int64) period { return period{min(p.minT, t), max(p.maxT, t)} }

// addChecked adds a series to the requests that the server checks for overlaps. Out-of-order samples in a period that
// the import has already filled bypass the check, because the server would mistake the earlier samples for its own.
func (s *Sender) addChecked(b *model.Batch, x model.BatchSeries) error {
	hash := model.HashKey(x.Key)
	sent, known := s.sentPeriods.Get(hash)
	if !known {
		sent.period = period{math.MaxInt64, math.MinInt64}
	}
	filled := sent.period
	isLate := false
	see := func(t int64) {
		isLate = isLate || filled.contains(t)
		sent.period = sent.with(t)
	}
	for _, t := range b.T[x.From:x.To] {
		see(t)
	}
	for _, h := range b.Hist[x.HFrom:x.HTo] {
		see(h.T)
	}
	if isLate && sent.flushes == s.flushes { // Only the responses show whether the period was stored.
		if err := s.Flush(); err != nil {
			return err
		}
	}
	if sent.period != filled {
		sent.flushes = s.flushes
		s.sentPeriods.Put(hash, sent)
	}
	if isLate {
		return s.addLate(b, x, filled)
	}
	return s.checked.Add(b, x)
}

// addLate adds the samples of a series individually. Those in a filled period before any overlap are not checked.
func (s *Sender) addLate(b *model.Batch, x model.BatchSeries, filled period) (err error) {
	s.mu.Lock()
	filled.maxT = min(filled.maxT, s.mu.overlapStart-1)
	s.mu.Unlock()
	lanesFor := func(t int64) *remotewrite.Lanes {
		if filled.contains(t) {
			return s.lanes
		}
		return s.checked
	}
	for i := x.From; i < x.To && err == nil; i++ {
		err = lanesFor(b.T[i]).Add(b, model.BatchSeries{Key: x.Key, From: i, To: i + 1})
	}
	for i := x.HFrom; i < x.HTo && err == nil; i++ {
		err = lanesFor(b.Hist[i].T).Add(b, model.BatchSeries{Key: x.Key, HFrom: i, HTo: i + 1})
	}
	if err != nil {
		return err
	}
	return s.checked.Add(b, model.BatchSeries{Key: x.Key, EFrom: x.EFrom, ETo: x.ETo})
}
