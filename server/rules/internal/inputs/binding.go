package inputs

import (
	"fmt"
	"slices"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// Binding is a set of label names. A series can affect a result only if both have the same value, or none, for each of them.
type Binding struct {
	// names is sorted. It lists the bound labels if only is set, and otherwise the labels that are not bound.
	names []string
	only  bool
}

// allLabels returns the binding of a series to itself. Many operations remove the metric name and its metadata.
func allLabels() Binding {
	return Binding{}.Without(commonmodel.MetricNameLabel, commonmodel.MetricTypeLabel, commonmodel.MetricUnitLabel)
}

// noLabels returns the binding of series that can affect every result.
func noLabels() Binding { return Binding{only: true} }

// Has reports whether a label is bound.
func (b Binding) Has(name string) bool {
	_, listed := slices.BinarySearch(b.names, name)
	return listed == b.only
}

// Without returns the binding that lacks some labels.
func (b Binding) Without(names ...string) Binding {
	if b.only {
		kept := slices.DeleteFunc(slices.Clone(b.names), func(name string) bool { return slices.Contains(names, name) })
		return Binding{names: kept, only: true}
	}
	return Binding{names: sortedSet(slices.Concat(b.names, names))}
}

// keeping returns the binding that has at most the given labels.
func (b Binding) keeping(names ...string) Binding {
	kept := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !b.Has(name) })
	return Binding{names: sortedSet(kept), only: true}
}

// intersect returns the labels that both bindings have.
func (b Binding) intersect(other Binding) Binding {
	if other.only {
		return b.keeping(other.names...)
	}
	return b.Without(other.names...)
}

// Key returns a hash of the bound labels of a series or a result.
func (b Binding) Key(ls labels.Labels) uint64 {
	var buffer [512]byte
	if b.only {
		key, _ := ls.HashForLabels(buffer[:0], b.names...)
		return key
	}
	key, _ := ls.HashWithoutLabels(buffer[:0], b.names...)
	return key
}

// String returns the binding as the grouping of an aggregation.
func (b Binding) String() string {
	if b.only {
		return fmt.Sprintf("by %q", b.names)
	}
	return fmt.Sprintf("without %q", b.names)
}

func sortedSet(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// Variants returns the labels that the query may have returned for a result or an alert. The labels of a team's results get the prefix
// exported_ if they would attribute them to another team.
func Variants(result labels.Labels) []labels.Labels {
	var original *labels.Builder
	result.Range(func(l labels.Label) {
		name, isExported := strings.CutPrefix(l.Name, commonmodel.ExportedLabelPrefix)
		if !isExported {
			return
		}
		if original == nil {
			original = labels.NewBuilder(result)
		}
		original.Del(l.Name).Set(name, l.Value)
	})

	if original == nil {
		return []labels.Labels{result}
	}
	return []labels.Labels{result, original.Labels()}
}
