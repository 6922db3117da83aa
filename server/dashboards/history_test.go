package dashboards

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/shard/model"
)

// pastTitles returns the titles that the history endpoint lists for a query string.
func (f *fixture) pastTitles(params string) (titles []string) {
	f.Helper()
	for _, v := range f.request(200, "GET", historyPath+params, "").Data.Versions {
		titles = append(titles, v.Title)
	}
	return titles
}

func TestHistory(t *testing.T) {
	f := newFixture(t)
	first := f.ask(200, "PUT", "/shop", "title: One").Data.Version
	second := f.ask(200, "PUT", "/shop?version="+first, "title: Two").Data.Version
	second = f.ask(200, "PUT", "/shop?version="+second, "title: Two").Data.Version
	f.ask(409, "PUT", "/shop?version="+first, "title: Conflict")
	require.Equal(t, []string{"One"}, f.pastTitles("?dashboard=shop"), "unchanged and rejected saves add no version")
	require.Empty(t, f.pastTitles("?dashboard=sho"))
	require.Empty(t, f.pastTitles(""))

	f.ask(200, "DELETE", "/shop?version="+second, "")
	require.Equal(t, []string{"Two", "One"}, f.pastTitles("?dashboard=shop"))
	require.Equal(t, []string{"Two"}, f.pastTitles(""))
	v := f.request(200, "GET", historyPath+"?dashboard=shop&version="+first, "").Data.Versions[0]
	require.Equal(t, &Dashboard{Title: "One"}, v.Dashboard)
	require.NotZero(t, v.Saved)
	f.request(404, "GET", historyPath+"?dashboard=shop&version=99", "")

	f.ask(200, "PUT", "/shop", "title: One")
	require.Empty(t, f.pastTitles(""), "a restored dashboard is not listed as deleted")
	f.request(400, "DELETE", historyPath, "")
	f.request(400, "DELETE", historyPath+"?dashboard=shop&version="+first, "")
	f.request(200, "DELETE", historyPath+"?dashboard=shop", "")
	require.Empty(t, f.pastTitles("?dashboard=shop"))
	f.wantListed("shop", "stored: One")
}

func TestHistoryLimitPerDashboard(t *testing.T) {
	f := newFixture(t)
	f.ask(200, "PUT", "/other", "title: Other")
	f.ask(200, "DELETE", "/other", "")
	version := ""
	for i := range 25 {
		version = f.ask(200, "PUT", "/shop?version="+version, fmt.Sprint("title: v", i)).Data.Version
	}
	titles := f.pastTitles("?dashboard=shop")
	require.Len(t, titles, versioned.MaxVersions)
	require.Equal(t, []string{"v23", "v4"}, []string{titles[0], titles[versioned.MaxVersions-1]})
	require.Equal(t, []string{"Other"}, f.pastTitles(""))
}

func TestHistoryTotalLimits(t *testing.T) {
	for size, count := range map[int]int{1: versioned.MaxHistoryVersions, versioned.MaxPacked: versioned.MaxHistoryBytes / versioned.MaxPacked} {
		f := newFixture(t)
		for i := range count {
			c := model.Change{Key: fmt.Sprintf("%sd%d/1", historyPrefix, i), Value: make([]byte, size)}
			require.NoError(t, f.store.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{c}}))
		}
		f.ask(200, "PUT", "/shop", "title: Shop")
		f.ask(200, "DELETE", "/shop", "")
		require.Len(t, f.store.Records(historyPrefix), count)
		require.Empty(t, f.store.Records(historyPrefix+"d0/"), "the oldest version is deleted")
		require.Equal(t, []string{"Shop"}, f.pastTitles("?dashboard=shop"))
	}
}

// laggingStore is a follower that has applied no dashboard until it makes a change itself.
type laggingStore struct {
	Store
	caughtUp bool
}

func (s *laggingStore) Records(keyPrefix string) []model.Record {
	if !s.caughtUp && strings.HasPrefix(keyPrefix, prefix) {
		return nil
	}
	return s.Store.Records(keyPrefix)
}

func (s *laggingStore) ChangeRecords(ctx context.Context, c *model.RecordChange) error {
	s.caughtUp = true
	return s.Store.ChangeRecords(ctx, c)
}

func TestHistoryOnLaggingNode(t *testing.T) {
	f := newFixture(t)
	version := f.ask(200, "PUT", "/shop", "title: One").Data.Version
	f.s.o.Store = &laggingStore{Store: f.store}
	f.ask(200, "PUT", "/shop?version="+version, "title: Two")
	require.Equal(t, []string{"One"}, f.pastTitles("?dashboard=shop"))
}
