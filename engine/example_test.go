package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// openExample returns a DB with the temperatures of two rooms, and a function that closes and removes it.
func openExample() (_ *engine.DB, remove func()) {
	dir := must(os.MkdirTemp("", "strandline"))
	db := must(engine.Open(dir, &engine.Options{Retention: -1})) // keep samples forever
	var b model.Batch
	b.Add(labels.FromStrings("__name__", "temperature", "room", "attic"), time.Unix(1_700_000_000, 0), 21.5)
	b.Add(labels.FromStrings("__name__", "temperature", "room", "cellar"), time.Unix(1_700_000_000, 0), 12)
	res := must(db.Append(context.Background(), &b))
	check(res.Err())
	return db, func() {
		check(db.Close())
		check(os.RemoveAll(dir))
	}
}

// Open a data directory, store a sample durably, and query it.
func Example() {
	dir := must(os.MkdirTemp("", "strandline"))
	defer os.RemoveAll(dir)
	db := must(engine.Open(dir, nil))
	defer db.Close()

	ctx, now := context.Background(), time.Now()
	check(db.Write(ctx, labels.FromStrings("__name__", "temperature", "room", "attic"), now, 21.5))
	q := must(query.New(db.Reader(), nil))
	res := must(q.Instant(ctx, "temperature", now, query.QueryOptions{}))
	defer res.Close()
	for _, s := range res.Value.(promql.Vector) {
		fmt.Println(s.Metric, s.F)
	}
	// Output: {__name__="temperature", room="attic"} 21.5
}

// Only one DB at a time can use a data directory.
func ExampleOpen() {
	dir := must(os.MkdirTemp("", "strandline"))
	defer os.RemoveAll(dir)
	db := must(engine.Open(dir, &engine.Options{Retention: 30 * 24 * time.Hour}))
	defer db.Close()

	_, err := engine.Open(dir, nil)
	fmt.Println(db.Retention().Retention, err != nil)
	// Output: 720h0m0s true
}

// Store one sample, and find out why another is rejected.
func ExampleDB_Write() {
	dir := must(os.MkdirTemp("", "strandline"))
	defer os.RemoveAll(dir)
	db := must(engine.Open(dir, &engine.Options{Retention: 30 * 24 * time.Hour}))
	defer db.Close()

	ctx, attic := context.Background(), labels.FromStrings("__name__", "temperature", "room", "attic")
	fmt.Println(db.Write(ctx, attic, time.Now(), 21.5))
	err := db.Write(ctx, attic, time.Now().AddDate(-1, 0, 0), 19)
	fmt.Println(errors.Is(err, model.ErrTooOld))

	// A series needs no metric name, and without Options.MaxFuture no time is too far ahead.
	fmt.Println(db.Write(ctx, labels.FromStrings("room", "attic"), time.Now().AddDate(100, 0, 0), 25))
	// Output:
	// <nil>
	// true
	// <nil>
}

// A series with invalid labels does not affect the rest of its batch.
func ExampleDB_Append() {
	db, remove := openExample()
	defer remove()

	var b model.Batch
	b.Add(labels.FromStrings("a", "1", "a", "2"), time.Now(), 1)
	b.Add(labels.FromStrings("__name__", "up"), time.Now(), 1)
	res := must(db.Append(context.Background(), &b))
	fmt.Println("stored", res.Samples)
	for _, r := range res.Rejected {
		fmt.Println("series", r.Series, r.Err)
	}
	// Output:
	// stored 1
	// series 0 bad labels: label "a" is repeated or out of order
}

func ExampleDB_Select() {
	db, remove := openExample()
	defer remove()

	sel := must(db.Select(context.Background(), &model.SelectRequest{
		MinT: math.MinInt64, MaxT: math.MaxInt64,
		Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "room", "attic")},
	}))
	defer sel.Close()
	for _, s := range sel.Series {
		var c model.Columns
		check(s.Read(&c))
		fmt.Println(s.Labels(), c.T, c.V)
	}
	// Output: {__name__="temperature", room="attic"} [1700000000000] [21.5]
}

func ExampleDB_LabelValues() {
	db, remove := openExample()
	defer remove()

	fmt.Println(db.LabelValues(context.Background(), "room", &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}))
	// Output: [attic cellar] <nil>
}

func ExampleDB_Reader() {
	db, remove := openExample()
	defer remove()

	q := must(query.New(db.Reader(), nil))
	res := must(q.Instant(context.Background(), "avg(temperature)", time.Unix(1_700_000_060, 0), query.QueryOptions{}))
	defer res.Close()
	fmt.Println(res.Value)
	// Output: {} => 16.75 @[1700000060000]
}

// Receive the samples that are stored after the subscription.
func ExampleDB_Subscribe() {
	db, remove := openExample()
	defer remove()

	ctx := context.Background()
	feed := must(db.Subscribe(ctx, &model.FeedRequest{
		Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "temperature")},
	}))
	defer feed.Close()
	check(db.Write(ctx, labels.FromStrings("__name__", "temperature", "room", "attic"), time.Unix(1_700_000_015, 0), 21.7))

	var batch model.FeedBatch
	check(feed.Next(ctx, &batch))
	names := map[uint32]labels.Labels{} // the labels of a series are sent only once
	for _, s := range batch.Series {
		names[s.ID] = s.Labels
	}
	for _, s := range batch.Samples {
		fmt.Println(names[s.Series], s.T, s.V)
	}
	// Output: {__name__="temperature", room="attic"} 1700000015000 21.7
}

func ExampleDB_Delete() {
	db, remove := openExample()
	defer remove()

	ctx := context.Background()
	attic := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "room", "attic")}
	check(db.Delete(ctx, [][]*labels.Matcher{attic}, math.MinInt64, math.MaxInt64))
	check(db.Purge(ctx, nil)) // frees the disk space now, instead of in a later compaction
	fmt.Println(db.LabelValues(ctx, "room", &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}))
	// Output: [cellar] <nil>
}

// A retention that deletes a large share of the samples waits for a confirmation.
func ExampleDB_SetRetention() {
	db, remove := openExample()
	defer remove()

	check(db.SetRetention(context.Background(), engine.RetentionSettings{Retention: 24 * time.Hour}))
	fmt.Println(db.Stats().Withheld.Samples, "samples would be deleted")

	check(db.ConfirmRetention(context.Background()))
	fmt.Println(db.Retention().Retention)
	// Output:
	// 2 samples would be deleted
	// 24h0m0s
}

func ExampleDB_Backup() {
	db, remove := openExample()
	defer remove()
	backups := must(os.MkdirTemp("", "backups"))
	defer os.RemoveAll(backups)

	ctx := context.Background()
	must(db.Backup(ctx, "monday", &engine.BackupOptions{Dir: backups}))
	b := must(engine.VerifyBackup(ctx, nil, filepath.Join(backups, "monday"), func(file string, err error) { fmt.Println(file, err) }))
	fmt.Println(b.Name)
	// Output: monday
}

func ExampleRestore() {
	db, remove := openExample()
	defer remove()
	dir := must(os.MkdirTemp("", "strandline"))
	defer os.RemoveAll(dir)
	ctx := context.Background()
	must(db.Backup(ctx, "monday", &engine.BackupOptions{Dir: dir}))

	must(engine.Restore(ctx, nil, filepath.Join(dir, "monday"), filepath.Join(dir, "restored")))
	restored := must(engine.Open(filepath.Join(dir, "restored"), nil))
	defer restored.Close()
	fmt.Println(restored.LabelValues(ctx, "room", &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64}))
	// Output: [attic cellar] <nil>
}

func ExampleDB_Close() {
	db, remove := openExample()
	defer remove()
	q := must(query.New(db.Reader(), nil))

	ctx := context.Background()
	check(db.Flush(ctx)) // optional: the next Open has no WAL to replay
	check(db.Close())
	_, err := q.Instant(ctx, "temperature", time.Now(), query.QueryOptions{})
	fmt.Println(errors.Is(err, engine.ErrClosed))
	// Output: true
}
