package forward

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestImportsReachOtherSystemsOnlyOnRequest(t *testing.T) {
	for _, receiver := range []string{"other", "other on request", "Strandline"} {
		for _, fromStorage := range []bool{false, true} {
			t.Run(fmt.Sprint(receiver, ", from storage: ", fromStorage), func(t *testing.T) {
				f := newFixture(t)
				switch receiver {
				case "other on request":
					f.headers = map[string]string{headerSendImports: "true"}
				case "Strandline":
					f.receiver.id.Store(new("standby"))
				}
				forwarder := f.start(Options{}, f.receiver.url)
				if fromStorage {
					forwarder.Close()
				}
				f.writeWith(model.WithHistory(t.Context()), ago(30*24*time.Hour), ago(24*time.Hour))
				f.writeWith(model.WithHistory(t.Context()), ago(10*time.Minute), ago(3*time.Minute))
				if receiver == "other" {
					f.written = nil
				}
				f.write(ago(time.Hour), time.Now()) // A late sample was not imported.
				if fromStorage {
					require.NoError(t, f.db.Flush(t.Context()))
					require.NoError(t, f.db.Close())
					f.open()
					forwarder = f.start(Options{}, f.receiver.url)
				}
				f.awaitDelivery()
				forwarder.Close()
				require.Subset(t, f.written, f.receiver.received())
			})
		}
	}
}

func TestImportUpToLimitIsNotForwarded(t *testing.T) {
	f := newFixture(t)
	forwarder := f.start(Options{}, f.receiver.url)
	limit := forwarder.ImportLimit()
	require.True(t, limit.Applies)
	f.writeWith(model.WithHistory(t.Context()), time.UnixMilli(limit.End))
	f.written = nil
	f.write(time.Now())
	f.awaitDelivery()
	require.Subset(t, f.written, f.receiver.received())
	f.await("a later limit", func() bool { return forwarder.ImportLimit().End > limit.End })

	f.receiver.id.Store(new("standby"))
	f.write(time.Now().Add(time.Second))
	f.await("no limit for a Strandline receiver", func() bool { return !forwarder.ImportLimit().Applies })
}

func TestResendReportsImportedPeriods(t *testing.T) {
	f := newFixture(t)
	f.receiver.invalid.Store(new("invalid sample"))
	forwarder := f.start(Options{}, f.receiver.url)
	f.write(ago(time.Hour))
	f.awaitRecords("a gap", func(r record) bool { return len(r.Gaps) > 0 })
	isWithheld := func() bool {
		gaps, err := forwarder.Resend(t.Context(), "", true)
		require.NoError(t, err)
		require.Len(t, gaps, 1)
		return gaps[0].Withheld
	}
	require.False(t, isWithheld())
	f.writeWith(model.WithHistory(t.Context()), ago(2*time.Hour), ago(30*time.Minute))
	require.True(t, isWithheld())
}

func TestBackfillWaitsForTheImportLimit(t *testing.T) {
	var b model.Batch
	b.Add(labels.FromStrings("__name__", "m"), time.UnixMilli(1000), 1)
	require.NoError(t, ImportLimit{}.CheckBackfill(&b))
	require.NoError(t, ImportLimit{Applies: true, End: 1000, Now: 1e9}.CheckBackfill(&b))
	require.ErrorIs(t, ImportLimit{Applies: true, End: 999, Now: 70_000}.CheckBackfill(&b), model.ErrHistoryFull)
	require.ErrorContains(t, ImportLimit{Applies: true, End: 999, Now: 1e9}.CheckBackfill(&b), "is behind")
}

func TestWithheldSamplesAreReportedAndResentOnRequest(t *testing.T) {
	for _, fromStorage := range []bool{false, true} {
		t.Run(fmt.Sprint("from storage: ", fromStorage), func(t *testing.T) {
			f := newFixture(t)
			f.start(Options{}, f.receiver.url).Close()
			f.writeWith(model.WithHistory(t.Context()), ago(70*time.Minute), ago(50*time.Minute))
			late := ago(time.Hour)
			if fromStorage {
				f.write(late)
			}
			forwarder := f.start(Options{}, f.receiver.url)
			f.awaitProblem(forwarder, "has withheld samples")
			f.awaitProblem(forwarder, "Do not send the period to the source of the import")
			if !fromStorage {
				f.write(late)
			}
			f.awaitRecords("the late samples", func(r record) bool {
				_, found := rangeWith(r.Withheld, late.UnixMilli())
				return found && len(r.Pending) == 0
			})
			gaps, err := forwarder.Resend(t.Context(), "", false)
			require.NoError(t, err)
			require.Empty(t, gaps, "without the header")
			forwarder.Close()
			require.Empty(t, f.receiver.received())

			f.headers = map[string]string{headerSendImports: "true"}
			forwarder = f.start(Options{}, f.receiver.url)
			gaps, err = forwarder.Resend(t.Context(), "", false)
			require.NoError(t, err)
			require.NotEmpty(t, gaps)
			f.awaitDelivery()
			f.awaitRecords("no withheld samples", func(r record) bool { return len(r.Withheld) == 0 })
		})
	}
}
