package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/wlog"

	"github.com/strandline-db/strandline/cmd/strandline/embedded"
)

const (
	librarySeries   = 1000 // at size 1
	libraryBatches  = 20   // per round
	libraryInterval = 15 * time.Second
)

// library is a database in this process, with a fixed list of series.
type library interface {
	// write stores one sample of each series, and syncs it to disk.
	write(ctx context.Context, t time.Time) error
	// query returns the number of series in the result. It is an instant query if span is 0.
	query(ctx context.Context, expr string, end time.Time, span time.Duration) (int, error)
	Close() error
}

// libraryQuery is a query and the number of series in its result.
type libraryQuery struct {
	feature
	expr    string
	span    time.Duration
	results int
}

func libraryFeature(name string) feature {
	return feature{name: "Library: " + name, target: parityTarget, lackedBy: victoriaName}
}

func (r *breadthRun) libraryQueries() []libraryQuery {
	const one = `device_m0{pod="checkout-7d9f8b6c5d-00000", method="GET", status="200", path="/api/v1/resource0"}`

	queries := []libraryQuery{
		{libraryFeature("`Query` of one series"), one, 0, 1},
		{libraryFeature("`Query` of 200 series"), "device_m0", 0, librarySeries / serviceMetrics * r.size},
		{libraryFeature("`Query` of `sum by (rate)`"), "sum by (path) (rate(device_m0[5m]))", 0, 10},
		{libraryFeature("`QueryRange` of `sum by (rate)`"), "sum by (path) (rate(device_m0[5m]))", 15 * time.Minute, 10},
	}
	queries[0].constantWork = true
	return queries
}

// measureLibrary compares package embedded with prometheus/tsdb and its PromQL engine. Both are those that this program links.
func (r *breadthRun) measureLibrary(ctx context.Context) (err error) {
	writes := libraryFeature("`Write` of 1,000 samples")
	features := []feature{writes}
	for _, q := range r.libraryQueries() {
		features = append(features, q.feature)
	}
	if !r.selects(features...) {
		return nil
	}

	series := serviceSeries("device", 0, librarySeries*r.size)
	libraries := make([]library, len(r.specs))
	for i, spec := range r.specs {
		switch product(spec) {
		case victoriaName:
			continue
		case prometheusName:
			libraries[i], err = openTSDBLibrary(r.serverDir("library", i), series)
		default:
			libraries[i], err = openEmbeddedLibrary(r.serverDir("library", i), series)
		}
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, libraries[i].Close()) }()
	}

	end := time.Now().Truncate(time.Second)
	if err := r.measureLibraryWrites(ctx, libraries, writes, end); err != nil {
		return err
	}
	for _, q := range r.libraryQueries() {
		if err := r.compare(q.feature, breadthRounds, func(i int) (time.Duration, error) { return q.measure(ctx, libraries[i], end) }); err != nil {
			return err
		}
	}
	return nil
}

// measureLibraryWrites fills the libraries up to end. Of all batches, only the last ones are measured.
func (r *breadthRun) measureLibraryWrites(ctx context.Context, libraries []library, f feature, end time.Time) error {
	const batches = libraryBatches * (1 + breadthRounds)

	written := make([]int, len(libraries))
	writeRound := func(i int) error {
		for range libraryBatches {
			written[i]++
			if err := libraries[i].write(ctx, end.Add(-time.Duration(batches-written[i])*libraryInterval)); err != nil {
				return err
			}
		}
		return nil
	}
	fillUntil := func(count int) error {
		for i := range libraries {
			for libraries[i] != nil && written[i] < count {
				if err := writeRound(i); err != nil {
					return err
				}
			}
		}
		return nil
	}

	if err := fillUntil(libraryBatches); err != nil {
		return err
	}
	err := r.compare(f, breadthRounds, func(i int) (time.Duration, error) {
		cpu, err := ownTime(func() error { return writeRound(i) })
		return cpu / libraryBatches, err
	})
	if err != nil {
		return err
	}

	// The queries need the samples even if --rows omits the writes.
	return fillUntil(batches)
}

// measure returns the CPU time per query. Each one ends at another time, so that no cache has its result.
func (q *libraryQuery) measure(ctx context.Context, db library, end time.Time) (time.Duration, error) {
	calls := 0
	cpu, err := ownTime(func() error {
		for begin := time.Now(); time.Since(begin) < 100*time.Millisecond; calls++ {
			at := end.Add(-time.Duration(time.Now().UnixMicro()%10_000) * time.Millisecond)
			results, err := db.query(ctx, q.expr, at, q.span)
			if err != nil {
				return err
			}
			if results != q.results {
				return fmt.Errorf("%d results instead of %d", results, q.results)
			}
		}
		return nil
	})
	return cpu / time.Duration(max(calls, 1)), err
}

// ownTime returns the CPU time of this process while fn runs. Earlier garbage is not included.
func ownTime(fn func() error) (time.Duration, error) {
	runtime.GC()
	return processTime(os.Getpid(), fn)
}

type embeddedLibrary struct {
	*embedded.DB
	samples []embedded.Sample
}

func openEmbeddedLibrary(dir string, series []labels.Labels) (library, error) {
	db, err := embedded.Open(dir, &embedded.Options{Logger: slog.New(slog.DiscardHandler)})
	l := &embeddedLibrary{DB: db}
	for _, ls := range series {
		others := ls.Map()
		delete(others, commonmodel.MetricNameLabel)
		l.samples = append(l.samples, embedded.Sample{Name: ls.Get(commonmodel.MetricNameLabel), Labels: others})
	}
	return l, err
}

func (l *embeddedLibrary) write(ctx context.Context, t time.Time) error {
	for i := range l.samples {
		l.samples[i].Time = t
		l.samples[i].Value = gridValue(i, t.UnixMilli())
	}
	return l.Write(ctx, l.samples...)
}

func (l *embeddedLibrary) query(ctx context.Context, expr string, end time.Time, span time.Duration) (int, error) {
	if span == 0 {
		samples, err := l.Query(ctx, expr, end)
		return len(samples), err
	}
	series, err := l.QueryRange(ctx, expr, end.Add(-span), end, libraryInterval)
	return len(series), err
}

type tsdbWithEngine struct {
	*tsdb.DB
	engine *promql.Engine
	series []labels.Labels
}

func openTSDBLibrary(dir string, series []labels.Labels) (library, error) {
	db, err := tsdb.Open(dir, nil, nil, tsdb.DefaultOptions(), nil)
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 50_000_000, Timeout: time.Minute})
	return &tsdbWithEngine{DB: db, engine: engine, series: series}, err
}

func (l *tsdbWithEngine) write(ctx context.Context, t time.Time) error {
	appender := l.Appender(ctx)
	for i, ls := range l.series {
		if _, err := appender.Append(0, ls, t.UnixMilli(), gridValue(i, t.UnixMilli())); err != nil {
			return errors.Join(err, appender.Rollback())
		}
	}
	if err := appender.Commit(); err != nil {
		return err
	}

	// The library has no option to sync a commit. The data of this benchmark fits in its first segment.
	segment, err := os.Open(wlog.SegmentName(filepath.Join(l.Dir(), "wal"), 0))
	if err != nil {
		return err
	}
	return errors.Join(segment.Sync(), segment.Close())
}

func (l *tsdbWithEngine) query(ctx context.Context, expr string, end time.Time, span time.Duration) (int, error) {
	var q promql.Query
	var err error
	if span == 0 {
		q, err = l.engine.NewInstantQuery(ctx, l.DB, nil, expr, end)
	} else {
		q, err = l.engine.NewRangeQuery(ctx, l.DB, nil, expr, end.Add(-span), end, libraryInterval)
	}
	if err != nil {
		return 0, err
	}
	defer q.Close()

	result := q.Exec(ctx)
	if span == 0 {
		vector, err := result.Vector()
		return len(vector), err
	}
	matrix, err := result.Matrix()
	return len(matrix), err
}
