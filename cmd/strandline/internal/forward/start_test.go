package forward

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology/topologytest"
)

// changeRecord changes the record of a shard. No Forwarder may be running.
func (f *fixture) changeRecord(i int, change func(*record)) {
	r := loadRecords(f.db, prefixOf("test"))[i]
	change(&r)
	var c model.RecordChange
	putRecord(&c, prefixOf("test"), i, r)
	require.NoError(f.t, f.db.ChangeRecords(f.t.Context(), &c))
}

// loseDeliveredEntries leaves the database closed, with cursors that are several entries ahead of the logs.
func (f *fixture) loseDeliveredEntries() {
	f.write(ago(time.Hour))
	require.NoError(f.t, f.db.Close())
	older := filepath.Join(f.t.TempDir(), "data")
	require.NoError(f.t, os.CopyFS(older, os.DirFS(f.dir)))

	f.open()
	f.written = nil
	forwarder := f.start(Options{}, f.receiver.url)
	for i := range 5 {
		f.write(ago(time.Duration(i+1) * time.Minute))
	}
	f.awaitDelivery()
	forwarder.Close()
	require.NoError(f.t, f.db.Close())
	require.NoError(f.t, os.Rename(filepath.Join(f.dir, "meta.db"), filepath.Join(older, "meta.db")))
	f.dir = older
}

func TestLateSamplesAreSentAfterRecovery(t *testing.T) {
	f := newFixture(t)
	f.loseDeliveredEntries()
	require.NoError(t, os.Remove(filepath.Join(f.dir, "FORMAT"))) // so that there is something to repair
	found, err := engine.Recover(t.Context(), f.dir, &f.options, func([]engine.Finding) bool { return true })
	require.NoError(t, err)
	require.NotEmpty(t, found)

	f.open()
	for i := range 10 { // the logs grow past the cursors before these are claimed
		f.write(ago(time.Duration(i+2) * time.Hour))
	}
	f.start(Options{}, f.receiver.url)
	f.awaitDelivery()
	for i, r := range loadRecords(f.db, prefixOf("test")) {
		require.Greater(t, f.db.Tails().RecoveredIndex(i, r.rev), r.Index, "a recovery must move a cursor back only once")
	}
}

func TestLateSamplesAreSentAfterUnrecordedLossOfEntries(t *testing.T) {
	f := newFixture(t)
	f.loseDeliveredEntries()
	f.open()
	for i := range 10 {
		f.write(ago(time.Duration(i+2) * time.Hour))
	}
	f.newForwarder(Options{}).Apply(nil, labels.EmptyLabels()) // remote write is disabled in this run
	require.NoError(t, f.db.Close())
	f.open()
	f.start(Options{}, f.receiver.url)
	f.awaitDelivery()
}

func TestNewSamplesAreSentAfterAnOlderReleaseHasReusedIndexes(t *testing.T) {
	f := newFixture(t)
	f.loseDeliveredEntries()
	f.open()
	for i := range 10 {
		f.write(time.Now().Add(time.Duration(i+1) * time.Second))
	}
	f.start(Options{Node: topologytest.Node{Name: "n1"}}, f.receiver.url) // only a standalone server compares its cursors with its logs
	f.awaitDelivery()
}

func TestLateSamplesBeforeTheFirstClaimAreSent(t *testing.T) {
	for _, isStartup := range []bool{true, false} {
		f := newFixture(t)
		f.write(ago(time.Hour))
		f.written = nil
		require.NoError(t, f.db.Close())
		f.open()
		store := &crashableStore{Store: f.db}
		store.crashed.Store(true)
		forwarder := f.newForwarder(Options{Store: store})
		if isStartup {
			f.write(ago(2 * time.Hour))
		} else {
			forwarder.Apply(nil, labels.EmptyLabels())
		}
		f.addDestination(forwarder, f.receiver.url)
		f.write(ago(3 * time.Hour))
		store.crashed.Store(false)
		f.awaitDelivery()
		forwarder.Close()
		require.ElementsMatch(t, f.written, f.receiver.received(), "at startup: %v", isStartup)
	}
}

func TestShardWithoutCursorBeginsWithTheOthers(t *testing.T) {
	f := newFixture(t)
	f.start(Options{}, f.receiver.url).Close()
	remove := model.Change{Key: prefixOf("test") + cursorInfix + "1", Delete: true}
	require.NoError(t, f.db.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{remove}}))
	f.changeRecord(0, func(r *record) { r.Start = ago(10 * time.Minute).UnixMilli() })
	f.write(ago(5 * time.Minute))
	f.start(Options{}, f.receiver.url)
	f.awaitDelivery()
}
