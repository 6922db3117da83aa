package migrate

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// previewRanges, previewLabels and previewValues limit the time ranges, the label names and the values per
	// label that a dry run prints.
	previewRanges = 10
	previewLabels = 30
	previewValues = 3

	millisPerDay = int64(24 * time.Hour / time.Millisecond)
)

// previewContents summarizes the time ranges and the labels of an import. The zero value is empty.
type previewContents struct {
	days    map[int64]bool // with samples, counted from 1970 in UTC
	lastDay int64          // saves most writes to days
	labels  map[string]*labelSummary
}

type labelSummary struct {
	series int
	values []string // the first ones, and one more if there are others
}

func (c *previewContents) addTime(t int64) {
	day := t / millisPerDay
	if t%millisPerDay < 0 {
		day--
	}
	if c.days == nil {
		c.days = map[int64]bool{}
	} else if day == c.lastDay {
		return
	}
	c.days[day] = true
	c.lastDay = day
}

// addSeries must be called once per series.
func (c *previewContents) addSeries(key []byte) {
	if c.labels == nil {
		c.labels = map[string]*labelSummary{}
	}
	model.KeyLabels(key).Range(func(l labels.Label) {
		s := c.labels[l.Name]
		if s == nil {
			s = &labelSummary{}
			c.labels[l.Name] = s
		}
		s.series++
		if len(s.values) <= previewValues && !slices.Contains(s.values, l.Value) {
			s.values = append(s.values, l.Value)
		}
	})
}

// writeRanges prints the runs of days with samples, if there is a gap between them.
func (c *previewContents) writeRanges(w io.Writer) {
	date := func(day int64) string { return time.UnixMilli(day * millisPerDay).UTC().Format(time.DateOnly) }
	var ranges []string
	var first int64
	for _, day := range slices.Sorted(maps.Keys(c.days)) {
		if !c.days[day-1] {
			first = day
		}
		if !c.days[day+1] {
			ranges = append(ranges, date(first)+" to "+date(day))
		}
	}
	if len(ranges) > previewRanges {
		ranges = append(ranges[:previewRanges], fmt.Sprintf("and %d more", len(ranges)-previewRanges))
	}
	if len(ranges) > 1 {
		fmt.Fprintf(w, "Days with samples:\t%s\n", strings.Join(ranges, ", "))
	}
}

// writeLabels prints a table of the labels that the most series have.
func (c *previewContents) writeLabels(w io.Writer) {
	names := slices.Sorted(maps.Keys(c.labels))
	slices.SortStableFunc(names, func(a, b string) int { return c.labels[b].series - c.labels[a].series })
	fmt.Fprint(w, "\nLABEL\tSERIES\tVALUES\n")
	for _, name := range names[:min(len(names), previewLabels)] {
		s := c.labels[name]
		var values []string
		for _, value := range s.values {
			values = append(values, fmt.Sprintf("%.40q", value))
		}
		if len(values) > previewValues {
			values[previewValues] = "..."
		}
		if !commonmodel.LegacyValidation.IsValidLabelName(name) {
			name = strconv.Quote(name)
		}
		fmt.Fprintf(w, "%s\t%d\t%s\n", name, s.series, strings.Join(values, ", "))
	}
	if len(names) > previewLabels {
		fmt.Fprintf(w, "and %d more labels\n", len(names)-previewLabels)
	}
}
