package scraper

import (
	"iter"
	"slices"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// These limit each list of metric names in a footprint. The series of other metrics expire without stale markers.
const maxFootprintNames, maxFootprintNameLength = 512, 200

// footprint describes how to find the series of a target in the storage. It refers to the labels after write-relabel-configs.
// Its slices are sorted and immutable.
type footprint struct {
	// Labels are those of the target's series up, without the metric name.
	Labels labels.Labels `json:"labels"`
	// Overridden has the names of the Labels that some series lack. With honor_labels, series can override them, as
	// cAdvisor does with namespace.
	Overridden []string `json:"overridden,omitempty"`
	// Timestamped has the metrics whose samples have their own timestamps, if the job has track_timestamps_staleness.
	// Without that option, Prometheus never marks such series stale.
	Timestamped []string `json:"timestamped,omitempty"`
	// Detached has the metrics whose series lack the target's job or instance.
	Detached []string `json:"detached,omitempty"`
}

// newFootprint returns the footprint of a target without series.
func (s *Scraper) newFootprint(target labels.Labels) footprint {
	key := s.o.StoredKey(model.AppendKey(nil, upSeries(target)))
	if key == nil {
		return footprint{Labels: target}
	}
	return footprint{Labels: labels.NewBuilder(model.KeyLabels(key)).Del(commonmodel.MetricNameLabel).Labels()}
}

// assumedFootprint returns the footprint of a target whose series are unknown.
func (s *Scraper) assumedFootprint(target labels.Labels) footprint {
	f := s.newFootprint(target)
	if !f.Labels.Has(commonmodel.InstanceLabel) {
		return f
	}
	f.Labels.Range(func(l labels.Label) {
		if !isIdentifying(l.Name) {
			f.Overridden = append(f.Overridden, l.Name)
		}
	})
	return f
}

// isIdentifying reports whether a label is one of the two that identify a target.
func isIdentifying(name string) bool {
	return name == commonmodel.JobLabel || name == commonmodel.InstanceLabel
}

// add adds series in the form of scrapepage.Result.Keys, and reports whether the footprint has changed.
func (f *footprint) add(series iter.Seq2[[]byte, bool], storedKey func([]byte) []byte) (changed bool) {
	insert := func(list *[]string, name string) {
		i, found := slices.BinarySearch(*list, name)
		if !found && len(*list) < maxFootprintNames && len(name) <= maxFootprintNameLength {
			*list = slices.Insert(slices.Clip(*list), i, name)
			changed = true
		}
	}
	for scraped, timestamped := range series {
		key := storedKey(scraped)
		if key == nil {
			continue
		}
		detached := false
		f.Labels.Range(func(l labels.Label) {
			if string(model.KeyValue(key, l.Name)) != l.Value {
				insert(&f.Overridden, l.Name)
				detached = detached || isIdentifying(l.Name)
			}
		})
		if detached {
			insert(&f.Detached, string(model.KeyValue(key, commonmodel.MetricNameLabel)))
		} else if timestamped {
			insert(&f.Timestamped, string(model.KeyValue(key, commonmodel.MetricNameLabel)))
		}
	}
	return changed
}

// attachedMatchers select all series of the target except the detached ones.
func (f *footprint) attachedMatchers() []*labels.Matcher {
	return slices.DeleteFunc(matchersOf(f.Labels), func(m *labels.Matcher) bool {
		return !isIdentifying(m.Name) && slices.Contains(f.Overridden, m.Name)
	})
}

// detachedMatchers select the detached series of one metric.
func (f *footprint) detachedMatchers(metric string) []*labels.Matcher {
	return matchersOf(labels.NewBuilder(f.Labels).Del(f.Overridden...).Set(commonmodel.MetricNameLabel, metric).Labels())
}

// canBelongTo reports whether a series can be that of another target, whose series up is given.
func (f *footprint) canBelongTo(series, up labels.Labels) bool {
	matches := true
	up.Range(func(l labels.Label) {
		if l.Name != commonmodel.MetricNameLabel && !slices.Contains(f.Overridden, l.Name) && series.Get(l.Name) != l.Value {
			matches = false
		}
	})
	return matches
}
