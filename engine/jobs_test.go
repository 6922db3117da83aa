package engine

import (
	"context"
	"fmt"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestDesignListsAllJobs(t *testing.T) {
	design, err := os.ReadFile("DESIGN.md")
	require.NoError(t, err)
	for _, kind := range budget.JobKinds() {
		if !strings.Contains(string(design), "`"+kind.String()+"`") {
			t.Errorf("DESIGN.md does not describe the job %s", kind)
		}
	}
}

func TestEngineWorksWhileJobsArePostponed(t *testing.T) {
	o := memOptions(vfs.NewMem())
	o.Shards = 1
	o.PostponeCrashingJobs = true
	db, err := Open("data", o)
	require.NoError(t, err)
	require.NoError(t, db.Close())
	var entries []string
	for _, kind := range budget.JobKinds() {
		entries = append(entries, fmt.Sprintf(`{"kind":%q,"shard":0,"crashes":9}`, kind))
	}
	require.NoError(t, vfs.WriteFile(o.FS, "data/"+activeJobsName, []byte("["+strings.Join(entries, ",")+"]")))

	db, err = Open("data", o)
	require.NoError(t, err)
	b := &model.Batch{}
	for i := range 1000 {
		b.Add(labels.FromStrings("__name__", "m", "id", fmt.Sprint(i)), start.AddDate(0, 0, -100), 1)
	}
	_, err = db.Append(t.Context(), b)
	require.NoError(t, err)
	require.NoError(t, db.Flush(t.Context()))
	require.Greater(t, db.Jobs().Totals(budget.JobFlush).PeakBytes, int64(50*1000), "the charge for a flush")
	require.NoError(t, db.Delete(t.Context(), [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "id", "1")}}, math.MinInt64, math.MaxInt64))
	require.NoError(t, db.Flush(t.Context()))
	require.NoError(t, db.Maintain(t.Context()))
	require.EqualValues(t, 1, db.Stats().Blocks[0], "hot blocks while compactions are postponed")
	require.NoError(t, db.Purge(t.Context(), nil))
	require.EqualValues(t, 1, db.Stats().Deleted, "samples that an explicit purge has removed")
	require.Zero(t, db.MemoryUsage().Rewrites)
	require.NoError(t, db.Close())

	db, err = Open("data", o)
	require.NoError(t, err)
	require.NoError(t, db.Maintain(t.Context()))
	require.Zero(t, db.Stats().Blocks[0], "hot blocks after a clean restart")
	require.NoError(t, db.Close())
}

// A cluster copies the head before the hash job has a slot.
func TestDelayedHashDoesNotUseTheReadBudget(t *testing.T) {
	f := newFixture(t, Options{Shards: 1, Budget: budget.New(budget.Options{Bytes: 64 << 10})})
	f.append(pods("m", 0, 2000, start))
	hash := func(finish func(context.Context) (uint64, uint64, error)) uint64 {
		sum, err := budget.RunJob(t.Context(), f.Jobs(), budget.JobHash, 0, func(ctx context.Context) (uint64, error) {
			_, sum, err := finish(ctx)
			return sum, err
		})
		require.NoError(t, err)
		return sum
	}
	s := f.shards()[0]
	want := hash(s.Hash)
	take, finish := s.BeginHashOf(math.MinInt64, math.MaxInt64)
	require.NoError(t, take(t.Context()))
	require.Equal(t, want, hash(finish))
}
