package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// maxTSDBLimit is Prometheus' bound on the lists of status/tsdb.
	maxTSDBLimit = 10000
	// defaultCardinalitySpan is the time range of status/tsdb if the request has no start. Prometheus counts the series of
	// its head, which covers about as much.
	defaultCardinalitySpan = 2 * time.Hour
)

// stat is a name with a count or a size in bytes.
type stat struct {
	Name  string `json:"name"`
	Value uint64 `json:"value"`
}

// cardinality is the answer of status/tsdb.
type cardinality struct {
	Head struct {
		Series     uint64 `json:"numSeries"`
		LabelPairs int    `json:"numLabelPairs"`
		MinTime    int64  `json:"minTime"` // of what is counted, in milliseconds
		MaxTime    int64  `json:"maxTime"`
	} `json:"headStats"`
	SeriesByMetric []stat `json:"seriesCountByMetricName"`
	ValuesByLabel  []stat `json:"labelValueCountByLabelName"`
	BytesByLabel   []stat `json:"memoryInBytesByLabelName"`
	SeriesByPair   []stat `json:"seriesCountByLabelValuePair"`
}

// tsdb reports which metrics and labels have the most series and values. In addition to Prometheus' limit, it accepts
// match[], start, end and pair_label.
func (a *API) tsdb(ctx context.Context, f *form) (*answer, error) {
	limit := 10
	if s := f.Get("limit"); s != "" {
		var err error
		if limit, err = strconv.Atoi(s); err != nil || limit < 1 {
			return nil, badData(errors.New("limit must be a positive number"))
		}
		if limit > maxTSDBLimit {
			return nil, badData(fmt.Errorf("limit must not exceed %d", maxTSDBLimit))
		}
	}

	end, err := f.Time("end", a.opts.Clock.Now())
	if err != nil {
		return nil, err
	}
	start, err := f.Time("start", end.Add(-defaultCardinalitySpan))
	if err != nil {
		return nil, err
	}
	if end.Before(start) {
		return nil, badParam(errors.New("end timestamp must not be before start time"), "end")
	}

	sets, err := f.matchers(a.q.Parser())
	if err != nil {
		return nil, badParam(err, "match[]")
	}
	if len(sets) == 0 {
		sets = [][]*labels.Matcher{nil}
	}

	counts, err := a.r.CountLabels(ctx, selectRequests(millis(start), millis(end), sets), "")
	if err != nil {
		return nil, err
	}
	out := summarizeCounts(counts, limit, f.Get("pair_label"))
	out.Head.MinTime, out.Head.MaxTime = millis(start), millis(end)
	return reflected(out), nil
}

// summarizeCounts returns the first entries of each list. Unless pairLabel is empty, only its pairs are listed.
func summarizeCounts(counts *model.LabelCounts, limit int, pairLabel string) *cardinality {
	out := &cardinality{}
	out.Head.Series = uint64(counts.Series)
	metrics, values, bytes, pairs := newTop(limit), newTop(limit), newTop(limit), newTop(limit)

	for name, list := range counts.Labels {
		prefix := name + "="
		listsPairs := pairLabel == "" || pairLabel == name
		var size uint64
		for _, v := range list {
			if listsPairs {
				pairs.add(prefix, v.Value, uint64(v.Series))
			}
			size += labels.SizeOfLabels(name, v.Value, uint64(v.Series))
		}
		values.add("", name, uint64(len(list)))
		bytes.add("", name, size)
		out.Head.LabelPairs += len(list)
	}
	for _, v := range counts.Labels[commonmodel.MetricNameLabel] {
		metrics.add("", v.Value, uint64(v.Series))
	}

	out.SeriesByMetric = metrics.list
	out.ValuesByLabel = values.list
	out.BytesByLabel = bytes.list
	out.SeriesByPair = pairs.list
	return out
}

// top keeps the largest of what is added, in order.
type top struct {
	limit int
	list  []stat
}

func newTop(limit int) *top { return &top{limit: limit, list: []stat{}} }

// add adds an entry whose name consists of two parts. Most entries are rejected before these are joined.
func (t *top) add(prefix, name string, n uint64) {
	if len(t.list) == t.limit {
		last := &t.list[t.limit-1]
		if n < last.Value || n == last.Value && !joinedLess(prefix, name, last.Name) {
			return
		}
		t.list = t.list[:t.limit-1]
	}

	s := stat{prefix + name, n}
	i, _ := slices.BinarySearchFunc(t.list, s, func(a, b stat) int {
		return cmp.Or(cmp.Compare(b.Value, a.Value), cmp.Compare(a.Name, b.Name))
	})
	t.list = slices.Insert(t.list, i, s)
}

// joinedLess reports whether prefix+name sorts before other. It does not allocate.
func joinedLess(prefix, name, other string) bool {
	if rest, found := strings.CutPrefix(other, prefix); found {
		return name < rest
	}
	return prefix < other
}
