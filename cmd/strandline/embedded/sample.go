package embedded

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// Labels distinguish the series of a metric. A label with an empty value is the same as no label.
type Labels map[string]string

// Sample is the value of a series at one time.
type Sample struct {
	// Name is the metric name. It is empty in the results of functions and operators that remove it, such as rate.
	Name   string
	Labels Labels
	// Time has a resolution of one millisecond. Write uses the current time if it is zero.
	Time  time.Time
	Value float64
}

// Series has the values of one series, in the order of time.
type Series struct {
	Name   string // see Sample.Name
	Labels Labels
	Points []Point
}

// Point is one value of a [Series].
type Point struct {
	Time  time.Time
	Value float64
}

// copyLabels returns the value of nameLabel and all other labels, in memory that ls does not share.
func copyLabels(ls labels.Labels, nameLabel string) (name string, others Labels) {
	others = make(Labels, ls.Len())
	ls.Copy().Range(func(l labels.Label) { // The names and values share this one copy.
		if l.Name == nameLabel {
			name = l.Value
			return
		}
		others[l.Name] = l.Value
	})
	return name, others
}
