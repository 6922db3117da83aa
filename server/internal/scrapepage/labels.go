package scrapepage

import (
	"cmp"
	"fmt"
	"slices"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
)

// labelRules are the settings of a job that determine the series of a line. The lines of a Page are valid as long as these
// stay the same.
type labelRules struct {
	honorLabels                  bool
	relabeling                   []*relabel.Config
	validation                   commonmodel.ValidationScheme
	maxLabels, maxName, maxValue int // 0 means no limit
}

func labelRulesOf(job *config.ScrapeConfig) labelRules {
	return labelRules{
		honorLabels: job.HonorLabels,
		relabeling:  job.MetricRelabelConfigs,
		validation:  cmp.Or(job.MetricNameValidationScheme, commonmodel.UTF8Validation),
		maxLabels:   int(job.LabelLimit),
		maxName:     int(job.LabelNameLengthLimit),
		maxValue:    int(job.LabelValueLengthLimit),
	}
}

// apply returns the labels under which a series is stored. They are empty if relabeling drops it.
func (r *labelRules) apply(b *labels.Builder, exposed labels.Labels, target []labels.Label) (labels.Labels, error) {
	b.Reset(exposed)
	r.addTargetLabels(b, exposed, target)
	if !relabel.ProcessBuilder(b, r.relabeling...) {
		return labels.EmptyLabels(), nil
	}
	ls := b.Labels()
	switch {
	case ls.IsEmpty():
		return ls, nil
	case !ls.Has(commonmodel.MetricNameLabel):
		return ls, fmt.Errorf("missing metric name (%s label)", commonmodel.MetricNameLabel)
	case !ls.IsValid(r.validation):
		return ls, fmt.Errorf("invalid metric name or label names: %s", ls)
	}
	return ls, r.checkLimits(ls)
}

// addTargetLabels renames the exposed labels that conflict with those of the target, unless they are honored.
func (r *labelRules) addTargetLabels(b *labels.Builder, exposed labels.Labels, target []labels.Label) {
	var conflicts []string
	for _, l := range target {
		if r.honorLabels && exposed.Has(l.Name) { // even an empty value overrides the target's
			continue
		}
		if !r.honorLabels && exposed.Get(l.Name) != "" {
			conflicts = append(conflicts, l.Name)
		}
		b.Set(l.Name, l.Value)
	}
	slices.SortStableFunc(conflicts, func(x, y string) int { return cmp.Compare(len(x), len(y)) })
	for _, name := range conflicts {
		renamed := commonmodel.ExportedLabelPrefix + name
		for b.Get(renamed) != "" {
			renamed = commonmodel.ExportedLabelPrefix + renamed
		}
		b.Set(renamed, exposed.Get(name))
	}
}

func (r *labelRules) checkLimits(ls labels.Labels) error {
	metric := ls.Get(commonmodel.MetricNameLabel)
	if r.maxLabels > 0 && ls.Len() > r.maxLabels {
		return fmt.Errorf("label_%w (metric: %.50s, number of labels: %d, limit: %d)", ErrLabelLimit, metric, ls.Len(), r.maxLabels)
	}
	if r.maxName == 0 && r.maxValue == 0 {
		return nil
	}
	return ls.Validate(func(l labels.Label) error {
		if r.maxName > 0 && len(l.Name) > r.maxName {
			return fmt.Errorf("label_name_length_%w (metric: %.50s, label name: %.50s, length: %d, limit: %d)",
				ErrLabelLimit, metric, l.Name, len(l.Name), r.maxName)
		}
		if r.maxValue > 0 && len(l.Value) > r.maxValue {
			return fmt.Errorf("label_value_length_%w (metric: %.50s, label name: %.50s, value: %.50q, length: %d, limit: %d)",
				ErrLabelLimit, metric, l.Name, l.Value, len(l.Value), r.maxValue)
		}
		return nil
	})
}
