package senders

import (
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	upMetric = "up"
	// namePrefix follows the tag and the length of a short first label that is the metric name.
	namePrefix = "\x0a\x08__name__\x12"
	// sampledSeries is the number of series of a batch that withoutTargetLabels inspects.
	sampledSeries = 8
)

// report is the last sample of a series up in a batch.
type report struct {
	key      []byte // part of the batch
	hash     uint64 // of key
	at       time.Time
	isMarker bool
}

// appendReports appends the stored series up of a batch. rejected is sorted.
func appendReports(list []report, b *model.Batch, rejected []model.Rejection) []report {
	for i := range b.Series {
		s := &b.Series[i]
		if !isUp(s.Key) || s.From == s.To || len(s.Key) > maxKeyBytes {
			continue
		}

		_, isRejected := slices.BinarySearchFunc(rejected, i, func(r model.Rejection, i int) int { return r.Series - i })
		if !isRejected {
			last := s.To - 1
			list = append(list, report{key: s.Key, hash: model.HashKey(s.Key), at: time.UnixMilli(b.T[last]), isMarker: value.IsStaleNaN(b.V[last])})
		}
	}
	return list
}

// isUp is called for every written series, so it decodes only the keys that do not begin with the metric name.
func isUp(key []byte) bool {
	const lengthAt = 2 + len(namePrefix)
	if len(key) > lengthAt+len(upMetric) && string(key[2:lengthAt]) == namePrefix {
		return int(key[lengthAt]) == len(upMetric) && string(key[lengthAt+1:lengthAt+1+len(upMetric)]) == upMetric
	}
	return string(labelValue(key, commonmodel.MetricNameLabel)) == upMetric
}

// labelValue returns the value of a label in a key that need not be sorted, or nil.
func labelValue(key []byte, name string) []byte {
	for len(key) > 0 {
		found, value, rest, ok := model.NextKeyLabel(key)
		if !ok || string(found) == name {
			return value
		}
		key = rest
	}
	return nil
}

func (r *report) labels() labels.Labels {
	key, err := model.CanonicalKey(nil, r.key)
	if err != nil { // The storage has accepted the key, so this does not happen.
		return labels.EmptyLabels()
	}
	return model.KeyLabels(key)
}

// possibleExternalLabels returns the labels of a target that can name its sender. It also omits the conventional replica
// labels, so that an HA pair is one sender even without HA deduplication.
func possibleExternalLabels(target labels.Labels, replicaLabel string) labels.Labels {
	return labels.NewBuilder(target).Del(commonmodel.MetricNameLabel, commonmodel.JobLabel, commonmodel.InstanceLabel,
		commonmodel.MetricTypeLabel, commonmodel.MetricUnitLabel, replicaLabel, "replica", "__replica__", model.OperatorReplicaLabel).Labels()
}

// withoutTargetLabels removes the labels that some other series of a batch lacks. It ignores their values, because the
// label of a series takes precedence over an external label with the same name.
func withoutTargetLabels(shared labels.Labels, b *model.Batch) labels.Labels {
	step := 1 + len(b.Series)/sampledSeries
	return filterLabels(shared, func(l labels.Label) bool {
		for i := 0; i < len(b.Series); i += step {
			if len(labelValue(b.Series[i].Key, l.Name)) == 0 {
				return false
			}
		}
		return true
	})
}

// filterLabels returns the labels for which keep returns true. It allocates only if it removes any.
func filterLabels(ls labels.Labels, keep func(labels.Label) bool) labels.Labels {
	var removed []string
	ls.Range(func(l labels.Label) {
		if !keep(l) {
			removed = append(removed, l.Name)
		}
	})

	if len(removed) == 0 {
		return ls
	}
	return labels.NewBuilder(ls).Del(removed...).Labels()
}

// isSubset reports whether all has each label of some.
func isSubset(some, all labels.Labels) bool {
	if labels.Equal(some, all) {
		return true
	}

	found := true
	some.Range(func(l labels.Label) { found = found && all.Get(l.Name) == l.Value })
	return found
}
