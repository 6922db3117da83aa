package scraper

import (
	"math"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

// trackTimestampsLabel is set on the targets of jobs with track_timestamps_staleness, because a
// scrape.Target does not expose its job's configuration.
const trackTimestampsLabel = "__track_timestamps_staleness__"

func replaceRule(target, replacement string, sources ...commonmodel.LabelName) *relabel.Config {
	rule := relabel.DefaultRelabelConfig
	rule.SourceLabels, rule.TargetLabel, rule.Replacement, rule.NameValidationScheme = sources, target, replacement, commonmodel.UTF8Validation
	return &rule
}

// series is a series that was in the last scrape of some target.
type series struct {
	labels    labels.Labels // shares its memory with the scrape cache
	scrape    uint32        // ID of the last scrape that had the series; that scrape's target owns it
	index     int32         // in the owner's seriesList
	exemplars uint32        // fingerprint of the last exemplars written
	tracked   bool          // gets a stale marker when it disappears
	removed   bool          // from the table
}

// seriesList has the series of one target.
type seriesList struct {
	scrape  uint32    // ID of the last scrape
	series  []*series // those of the last scrape in its order, followed by those that disappeared
	live    int       // number of series in the last scrape
	written int       // number of series in the last scrape that was stored
}

// seriesTable has the series of all targets. It is shared because a series can move between targets,
// for example when a reload changes a target's URL. It is not safe for concurrent use.
type seriesTable struct {
	byHash     map[uint64]*series
	lastScrape uint32
}

// resolve completes the batch of a target's scrape. It removes repeated samples and exemplars, and
// adds stale markers for the series that disappeared. The caller must call stored or failed after it
// has written the batch.
func (t *seriesTable) resolve(list *seriesList, b *scrapeBatch, trackTimestamps bool) (duplicates, markers int) {
	id, next := t.nextID(), 0
	entries, listed := b.Series[:0], b.listed[:0]
	for i, entry := range b.Series {
		x := &b.samples[i]
		var s *series
		if next < len(list.series) && labels.Equal(list.series[next].labels, x.labels) && !list.series[next].removed {
			s, next = list.series[next], next+1 // exporters rarely change their order
		} else if s = t.find(x.labels); s.scrape == list.scrape && list.scrape != 0 {
			next = int(s.index) + 1
		}
		if s.scrape != id {
			s.labels, s.scrape, s.index = x.labels, id, int32(len(listed))
			listed = append(listed, s)
		} else if s.tracked && x.time == b.time { // as in Prometheus, the first sample wins
			duplicates++
			continue
		}
		s.tracked = trackTimestamps || x.time == b.time
		if x.exemplars == s.exemplars {
			entry.ETo = entry.EFrom
		} else if x.exemplars != 0 {
			s.exemplars = x.exemplars
		}
		entries = append(entries, entry)
	}
	b.Series, list.live = entries, len(listed)

	for _, s := range list.series {
		if s.scrape != list.scrape { // it is in this scrape, or another target owns it now
			continue
		}
		s.scrape, s.index = id, int32(len(listed))
		listed = append(listed, s)
		if s.tracked {
			markers++
			b.Series = append(b.Series, model.BatchSeries{Key: b.key(s.labels), From: len(b.T), To: len(b.T) + 1})
			b.T, b.V = append(b.T, b.time), append(b.V, math.Float64frombits(value.StaleNaN))
		}
	}
	clear(list.series)
	list.scrape, list.series = id, append(list.series[:0], listed...)
	clear(listed)
	b.listed = listed
	return duplicates, markers
}

func (t *seriesTable) nextID() uint32 {
	t.lastScrape = max(1, t.lastScrape+1) // 0 means that a series has no owner
	return t.lastScrape
}

// adopt fills an empty list with those of the given series that no other target owns.
func (t *seriesTable) adopt(list *seriesList, all []labels.Labels) {
	list.scrape = t.nextID()
	for _, ls := range all {
		if s := t.find(ls); s.scrape == 0 {
			s.scrape, s.index, s.tracked = list.scrape, int32(len(list.series)), true
			list.series = append(list.series, s)
		}
	}
	list.live, list.written = len(list.series), len(list.series)
}

// find returns the series with the given labels, which it adds if necessary. After a hash collision,
// the second series is only in its target's list.
func (t *seriesTable) find(ls labels.Labels) *series {
	hash := ls.Hash()
	known := t.byHash[hash]
	if known != nil && labels.Equal(known.labels, ls) {
		return known
	}
	s := &series{labels: ls}
	if known == nil {
		t.byHash[hash] = s
	}
	return s
}

// stored removes the series that disappeared, now that their stale markers are durable.
func (t *seriesTable) stored(list *seriesList) {
	t.truncate(list, list.live)
	list.written = list.live
}

// failed makes the next scrape write the stale markers and exemplars again. It bounds the number of
// pending markers, so that a target with changing labels cannot exhaust the memory while writes fail.
func (t *seriesTable) failed(list *seriesList) {
	t.truncate(list, min(len(list.series), 2*(list.live+list.written)))
	for _, s := range list.series {
		s.exemplars = 0
	}
}

// truncate keeps the first n series of a list.
func (t *seriesTable) truncate(list *seriesList, n int) {
	for _, s := range list.series[n:] {
		if hash := s.labels.Hash(); s.scrape == list.scrape && t.byHash[hash] == s {
			s.removed = true
			delete(t.byHash, hash)
		}
	}
	clear(list.series[n:])
	list.series = list.series[:n]
}
