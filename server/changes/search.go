package changes

import (
	"context"
	"maps"
	"slices"
	"strings"
	"unsafe"

	"github.com/cespare/xxhash/v2"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// batchSize is the number of series that are loaded concurrently, before they are collected in order.
	batchSize = 512
	// maxCounts limits the memory for the _count series that await their _sum. Further sums are compared as rates.
	maxCounts = 50_000
)

// search reads the series of one request in the order of their labels, and ranks their changes.
type search struct {
	grid    *grid
	read    *budget.Read
	loaders *loaders
	ranking ranking
	pods    podTracker
	targets targetTracker

	// open has the metrics that can have further series. That is only current, unless series have labels that sort
	// before the metric name.
	open    map[string]*metricScan
	current *metricScan
	counts  map[string]*heldCounts // by the name of the _sum metric
	keyBuf  []byte

	firstStep   int  // in which any series has a value
	hasSeries   bool // that match
	isEstimated bool // some samples were downsampled
}

// heldCounts are the signals of the _count series of a classic histogram or summary.
type heldCounts struct {
	byLabels map[uint64]*steps
	memory   budget.Meter
}

func newSearch(ctx context.Context, g *grid, metrics *catalog, workers int, isPerSeries bool) *search {
	read := budget.Of(ctx)
	return &search{
		grid:      g,
		read:      read,
		loaders:   newLoaders(read, g, metrics, workers),
		ranking:   ranking{best: map[string]*finding{}, isPerSeries: isPerSeries, memory: budget.Meter{Read: read}},
		pods:      podTracker{grid: g, pods: map[uint64]*podState{}, memory: budget.Meter{Read: read}},
		targets:   targetTracker{grid: g, targets: map[uint64]*targetState{}, arrivals: map[arrivalKey]*arrival{}, memory: budget.Meter{Read: read}},
		open:      map[string]*metricScan{},
		counts:    map[string]*heldCounts{},
		firstStep: maxSteps,
	}
}

// run performs the search. Its read is charged until it is closed.
func (s *search) run(ctx context.Context, r model.Reader, matchers []*labels.Matcher, maxSeries int) error {
	if err := s.scan(ctx, r, matchers, maxSeries); err != nil {
		return err
	}
	if hasHistory(s.firstStep) {
		return nil
	}
	return s.probeHistory(ctx, r)
}

// scan reads and ranks all series that match.
func (s *search) scan(ctx context.Context, r model.Reader, matchers []*labels.Matcher, maxSeries int) error {
	if err := s.read.Reserve(batchSize * int64(unsafe.Sizeof(loadedSeries{}))); err != nil {
		return err
	}
	defer s.loaders.close()
	loaded := make([]loadedSeries, batchSize)
	req := &model.SelectRequest{MinT: s.grid.start, MaxT: s.grid.end() - 1, Matchers: matchers, MaxSeries: maxSeries}
	streams, err := r.SelectStreams(ctx, []*model.SelectRequest{req}, model.StreamOptions{})
	if err != nil {
		return err
	}
	defer model.CloseStreams(streams)
	err = streams[0].EachPiece(ctx, req, func(piece []model.Series) error {
		for batch := range slices.Chunk(piece, batchSize) {
			if err := s.loaders.loadAll(ctx, batch, loaded); err != nil {
				return err
			}
			for i := range batch {
				if err := s.add(&loaded[i]); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(s.open)) {
		if err := s.finish(s.open[name]); err != nil {
			return err
		}
	}

	if err := s.targets.finish(&s.ranking); err != nil {
		return err
	}
	return s.pods.finish(&s.ranking)
}

func (s *search) add(series *loadedSeries) error {
	s.hasSeries = true
	if len(series.signals) == 0 {
		return nil
	}
	s.isEstimated = s.isEstimated || series.isEstimated
	metric, err := s.metricOf(&series.identity)
	if err != nil {
		return err
	}
	if len(series.signals) == 1 {
		if err := s.joinCountAndSum(metric.name, series.key, &series.signals[0]); err != nil {
			return err
		}
	}
	for i := range series.signals {
		if err := metric.add(&series.identity, &series.signals[i]); err != nil {
			return err
		}
	}
	return nil
}

// metricOf returns the scan of a metric, and finishes the previous one if all its series have been read.
func (s *search) metricOf(id *identity) (*metricScan, error) {
	if s.current != nil && s.current.name == string(id.name) {
		return s.current, nil
	}
	metric := s.open[string(id.name)]
	if metric == nil {
		metric = &metricScan{
			name: string(id.name), grid: s.grid, ranking: &s.ranking, pods: &s.pods, targets: &s.targets,
			memory: budget.Meter{Read: s.read}, firstStep: maxSteps, byKey: map[groupKey]*peerGroup{},
		}
		s.open[metric.name] = metric
	}
	if !id.isOrderedByName {
		return metric, nil
	}
	if s.current != nil {
		if err := s.finish(s.current); err != nil {
			return nil, err
		}
	}
	s.current = metric
	for sumName, held := range s.counts {
		if sumName < metric.name {
			held.memory.ReleaseTo(0)
			delete(s.counts, sumName)
		}
	}
	return metric, nil
}

func (s *search) finish(metric *metricScan) error {
	delete(s.open, metric.name)
	s.firstStep = min(s.firstStep, metric.firstStep)
	return metric.finish()
}

// joinCountAndSum keeps the signal of a _count series, and turns that of its _sum, which is read later, into the average.
func (s *search) joinCountAndSum(name string, key []byte, sig *signal) error {
	if sig.measure != measureRate {
		return nil
	}
	if held := s.counts[name]; held != nil {
		if counts := held.byLabels[s.hashWithoutName(key)]; counts != nil {
			sig.divideBy(counts)
			sig.assess(s.grid)
		}
		return nil
	}
	family, isCount := strings.CutSuffix(name, "_count")
	if !isCount {
		return nil
	}
	held := s.counts[family+"_sum"]
	if held == nil {
		held = &heldCounts{byLabels: map[uint64]*steps{}, memory: budget.Meter{Read: s.read}}
		s.counts[family+"_sum"] = held
	}
	if len(held.byLabels) >= maxCounts {
		return nil
	}
	held.byLabels[s.hashWithoutName(key)] = new(sig.values)
	return held.memory.Add(int(unsafe.Sizeof(sig.values)) + mapEntryBytes)
}

func (s *search) hashWithoutName(key []byte) uint64 {
	s.keyBuf = model.AppendKeyWithout(s.keyBuf[:0], key, commonmodel.MetricNameLabel)
	return xxhash.Sum64(s.keyBuf)
}
