package samplediff

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
)

func withJournal(t *testing.T, o CopyOptions, path string) CopyOptions {
	var err error
	o.Journal, err = OpenJournal(path)
	require.NoError(t, err)
	return o
}

// interruptedSender stores a batch, and then fails.
type interruptedSender struct{ Sender }

func (s interruptedSender) Send(ctx context.Context, b *model.Batch) (remotewrite.Result, error) {
	result, _ := s.Sender.Send(ctx, b)
	return result, context.Canceled
}

func alteringFake(change func(*sample)) *fakeServer {
	f := newFake(nil)
	f.store = func(key string, s sample) (string, sample) {
		change(&s)
		return key, s
	}
	return f
}

func TestEveryRunReportsAlteredSamples(t *testing.T) {
	for kind, change := range map[Kind]func(*sample){Value: func(s *sample) { s.v++ }, Missing: func(s *sample) { s.t++ }} {
		path := filepath.Join(t.TempDir(), "cache", "journal")
		to := alteringFake(change)
		o := copyOptions(newFake(map[string][]sample{keyOf("m"): scrapes(0, 12*hour)}), to, Exact)
		for run := range 3 {
			result := mustCopy(t, withJournal(t, o, path))
			require.Equal(t, map[Kind]int{kind: 720}, result.Differences.Samples, "run %d", run)
			require.Zero(t, result.Overlapping, "run %d", run)
			o.WindowBytes = 3000 // the later runs have other windows
		}
		require.Equal(t, 720, to.received, "no sample may be sent twice")
	}
}

func TestResumedCopyVerifiesTheInterruptedRun(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	to := alteringFake(func(s *sample) { s.v *= 1.001 })
	o := copyOptions(newFake(map[string][]sample{keyOf("m"): scrapes(minute, 12*hour)}), to, Exact)
	o.Sender = interruptedSender{to}
	_, err := Copy(t.Context(), withJournal(t, o, path))
	require.ErrorIs(t, err, context.Canceled)

	o.Sender = to
	result := mustCopy(t, withJournal(t, o, path))
	require.Equal(t, map[Kind]int{Value: 719}, result.Differences.Samples)
	require.Equal(t, 359, result.AlteredEarlier)

	secondHalf := o
	secondHalf.Ranges = o.Ranges[1:]
	secondHalf.Tolerance = 0.01
	require.Zero(t, mustCopy(t, withJournal(t, secondHalf, path)).Differences.Total())
	require.FileExists(t, path, "the first half is still unverified")

	o.Tolerance = 0.01
	require.Zero(t, mustCopy(t, withJournal(t, o, path)).Differences.Total())
	require.NoFileExists(t, path)
}

func FuzzJournal(f *testing.F) {
	f.Add("\n0 999 20 3\n\n-5 7 1 0\n1 2")
	f.Fuzz(func(t *testing.T, text string) {
		for _, w := range parseJournal(text) {
			require.Equal(t, []sentWindow{w}, parseJournal(w.line()))
		}
	})
}
