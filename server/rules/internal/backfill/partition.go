package backfill

import (
	"slices"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// partition has the labels that an expression copies from the series of one selector, and across whose values it never
// combines series. A series can only affect the results that have the same values for them. The zero value has all labels.
type partition struct {
	only  bool // it has the labels in names; otherwise, it has all others
	names []string
}

// partitionOf returns the partition of a selector, given its ancestors.
func partitionOf(path []parser.Node) partition {
	p := partition{}.without(commonmodel.MetricNameLabel, commonmodel.MetricTypeLabel, commonmodel.MetricUnitLabel)
	for _, node := range path {
		switch n := node.(type) {
		case *parser.AggregateExpr:
			p = p.throughAggregation(n)
		case *parser.BinaryExpr:
			p = p.throughMatching(n.VectorMatching)
		case *parser.Call:
			p = p.throughCall(n)
		}
	}
	return p
}

func (p partition) throughAggregation(n *parser.AggregateExpr) partition {
	if n.Op == parser.COUNT_VALUES {
		return p.by()
	}
	if n.Without {
		return p.without(n.Grouping...)
	}
	return p.by(n.Grouping...)
}

// throughMatching accepts nil, which means that an operand is a scalar.
func (p partition) throughMatching(m *parser.VectorMatching) partition {
	if m == nil {
		return p
	}

	p = p.without(m.Include...)
	if m.On {
		return p.by(m.MatchingLabels...)
	}
	return p.without(m.MatchingLabels...)
}

func (p partition) throughCall(n *parser.Call) partition {
	switch n.Func.Name {
	case "absent", "absent_over_time", "scalar", "info", "histogram_quantiles":
		return p.by()
	case "histogram_quantile", "histogram_fraction":
		return p.without(commonmodel.BucketLabel)
	case "label_replace", "label_join":
		if destination, ok := n.Args[1].(*parser.StringLiteral); ok {
			return p.without(destination.Val)
		}
		return p.by()
	}
	return p
}

func (p partition) has(name string) bool { return slices.Contains(p.names, name) == p.only }

// by returns the part of p that is among some labels.
func (p partition) by(names ...string) partition {
	kept := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !p.has(name) })
	return partition{only: true, names: kept}
}

// without returns the part of p that is not among some labels.
func (p partition) without(names ...string) partition {
	if !p.only {
		return partition{names: slices.Concat(p.names, names)}
	}

	kept := slices.DeleteFunc(slices.Clone(p.names), func(name string) bool { return slices.Contains(names, name) })
	return partition{only: true, names: kept}
}

// key is equal for the series and the results that have the same values for the labels of p.
func (p partition) key(ls labels.Labels) uint64 {
	b := labels.NewBuilder(ls)
	ls.Range(func(l labels.Label) {
		if !p.has(l.Name) {
			b.Del(l.Name)
		}
	})
	return b.Labels().Hash()
}

// unexported returns a result with the labels that it had before auth.Access.Confine renamed some.
func unexported(result labels.Labels) labels.Labels {
	b := labels.NewBuilder(result)
	result.Range(func(l labels.Label) {
		if name, renamed := strings.CutPrefix(l.Name, commonmodel.ExportedLabelPrefix); renamed {
			b.Del(l.Name).Set(name, l.Value)
		}
	})
	return b.Labels()
}
