package block

import (
	"errors"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// writeLongLabels writes a block whose postings are too large for the memory of a spill buffer.
func writeLongLabels(fsys vfs.FS, maxLabelBytes int) (err error) {
	w, err := NewWriter(fsys, "block", WriterOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Abort()) }()
	w.maxLabelBytes = maxLabelBytes
	for i, s := range randomSeries(rand.New(rand.NewPCG(1, 1)), 1000) {
		random := rand.New(rand.NewPCG(uint64(i%700), 2))
		value := make([]byte, 1500)
		for k := range value {
			value[k] = byte(' ' + random.IntN(90))
		}
		key := model.AppendKeyLabel(nil, "A", string(rune(0x1000+i)))
		key = model.AppendKeyLabel(key, "B", string(value))
		if err := w.StartSeries(append(key, s.key...), s.no); err != nil {
			return err
		}
	}
	_, err = w.Finish()
	return err
}

func TestSpilledLabelIndexGivesTheSameBlock(t *testing.T) {
	var want []byte
	// These give no runs, one merge, and two levels of merges.
	for _, limit := range []int{1 << 30, 100 << 10, 4 << 10} {
		fsys := vfs.NewMem()
		require.NoError(t, writeLongLabels(fsys, limit))
		r, err := Open(fsys, "block")
		require.NoError(t, err)
		require.NoError(t, r.Verify(t.Context(), func(chunk.Kind, []byte) error { return nil }))
		require.NoError(t, r.Close())
		got, err := vfs.ReadFile(fsys, "block")
		require.NoError(t, err)
		if want == nil {
			want = got
		}
		require.True(t, string(want) == string(got), "the block is the same with a limit of %d bytes", limit)
		names, err := fsys.List(".")
		require.NoError(t, err)
		require.Equal(t, []string{"block"}, names, "files")
	}
}

//tier:long
func TestWriterReportsEveryFailureOfItsScratchFiles(t *testing.T) {
	for _, kind := range []vfs.OpKind{vfs.OpCreate, vfs.OpWrite, vfs.OpRead} {
		for failAt := 1; ; failAt += 1 + failAt/4 {
			count := 0
			fsys := vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
				if op.Kind != kind || !strings.Contains(op.Path, "scratch") {
					return nil
				}
				count++
				if count == failAt {
					return syscall.ENOSPC
				}
				return nil
			})
			err := writeLongLabels(fsys, 100<<10)
			if count < failAt {
				require.NoError(t, err)
				require.Greater(t, count, 1, "operations of kind %v", kind)
				break
			}
			require.ErrorIs(t, err, syscall.ENOSPC)
			names, err := fsys.List(".")
			require.NoError(t, err)
			require.Empty(t, names, "files after a failure")
		}
	}
}
