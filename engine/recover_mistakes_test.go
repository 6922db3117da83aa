package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// dirHistory has copies of one data directory at several times, and of an unrelated one.
type dirHistory struct {
	current string
	copies  map[string]string // directories by name
	samples map[string]uint64 // in current
}

// newDirHistory writes, flushes and splits, and ends with samples that are only in the WAL.
func newDirHistory(t *testing.T, metric string, shards int) *dirHistory {
	h := &dirHistory{current: filepath.Join(t.TempDir(), "data"), copies: map[string]string{}}
	o := diskOptions()
	o.Shards = shards
	db, err := Open(h.current, o)
	require.NoError(t, err)
	step := 0
	write := func(rounds int) {
		for range rounds {
			step++
			b := &model.Batch{Metadata: []model.Metadata{{Metric: metric, Type: "gauge", Help: fmt.Sprint(step / 10)}}}
			for i := range 20 + step/4 {
				b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", metric, "i", fmt.Sprint(i))), From: i, To: i + 1})
				b.T = append(b.T, start.UnixMilli()+int64(step)*15000)
				b.V = append(b.V, float64(i*1000+step))
			}
			_, err := db.Append(t.Context(), b)
			require.NoError(t, err)
		}
	}
	save := func(name string) {
		require.NoError(t, db.Close())
		h.copies[name] = filepath.Join(t.TempDir(), "copy")
		require.NoError(t, os.CopyFS(h.copies[name], os.DirFS(h.current)))
		db, err = Open(h.current, o)
		require.NoError(t, err)
	}
	write(3)
	save("unflushed")
	write(10)
	require.NoError(t, db.Flush(t.Context()))
	save("unsplit")
	write(10)
	require.NoError(t, db.Split(t.Context(), shards+1))
	for pending := true; pending; {
		pending, err = db.splitter.Next(t.Context())
		require.NoError(t, err)
	}
	write(40)
	require.NoError(t, db.Flush(t.Context()))
	save("previous flush")
	write(2)
	require.NoError(t, db.Flush(t.Context()))
	write(20)
	save("same flush")
	write(30)
	h.samples, _, err = everything(t, db, false)
	require.NoError(t, errors.Join(err, db.Close()))
	return h
}

// dirMistake is something that an operator can do to a stopped server's data directory.
type dirMistake struct {
	name     string
	apply    func(t *testing.T, dir string)
	lossless bool // all samples are still in the directory
}

// copyOver copies a file or directory like cp -r, which keeps the other files of the destination.
func copyOver(t *testing.T, from, to string) {
	err := filepath.WalkDir(from, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		target := to + strings.TrimPrefix(name, from)
		if d.IsDir() {
			return os.MkdirAll(target, 0o755)
		}
		b, err := os.ReadFile(name)
		return errors.Join(err, os.MkdirAll(filepath.Dir(target), 0o755), os.WriteFile(target, b, 0o644))
	})
	require.NoError(t, err)
}

func (h *dirHistory) mistakes(t *testing.T, foreign map[string]string) (list []dirMistake) {
	glob := func(pattern string) []string {
		names, err := fs.Glob(os.DirFS(h.current), pattern)
		require.NoError(t, err)
		require.NotEmpty(t, names, pattern)
		return names
	}
	segments, shards := glob("wal/*.wal"), glob("shards/*")
	sources := maps.Clone(h.copies)
	maps.Copy(sources, foreign)
	for _, name := range slices.Concat([]string{"FORMAT", "STRANDLINE.OWNER", "meta.db", "wal", "shards"}, shards, glob("shards/*/MANIFEST"), glob("shards/000/*.*"), glob("wal/*")) {
		list = append(list, dirMistake{name: "remove " + name, apply: func(t *testing.T, dir string) {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
		}})
		for _, source := range slices.Sorted(maps.Keys(sources)) {
			from := filepath.Join(sources[source], name)
			info, err := os.Stat(from)
			if err != nil {
				continue
			}
			lossless := foreign[source] == "" && !strings.HasPrefix(name, "wal")
			list = append(list, dirMistake{"copy " + name + " of " + source, func(t *testing.T, dir string) { copyOver(t, from, filepath.Join(dir, name)) }, lossless})
			if info.IsDir() {
				list = append(list, dirMistake{name: "replace " + name + " with " + source, apply: func(t *testing.T, dir string) {
					require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
					copyOver(t, from, filepath.Join(dir, name))
				}})
			}
		}
	}
	swap := func(a, b string, lossless bool) {
		list = append(list, dirMistake{"swap " + a + " and " + b, func(t *testing.T, dir string) {
			a, b, temp := filepath.Join(dir, a), filepath.Join(dir, b), filepath.Join(dir, "temp")
			for _, move := range [][2]string{{a, temp}, {b, a}, {temp, b}} {
				if err := os.Rename(move[0], move[1]); !errors.Is(err, fs.ErrNotExist) { // after another mistake
					require.NoError(t, err)
				}
			}
			require.NoError(t, os.RemoveAll(temp))
		}, lossless})
	}
	for i, a := range shards {
		for _, b := range shards[:i] {
			swap(a, b, true)
			swap(a+"/MANIFEST", b+"/MANIFEST", true)
			swap(glob(a + "/*.blk")[0], glob(b + "/*.blk")[0], false)
			swap(glob(a + "/series-*.tbl")[0], glob(b + "/series-*.tbl")[0], false)
			list = append(list, dirMistake{name: "copy " + b + " to " + a, apply: func(t *testing.T, dir string) {
				copyOver(t, filepath.Join(h.current, b), filepath.Join(dir, a))
			}})
		}
	}
	swap(segments[0], segments[len(segments)-1], false)
	swap("FORMAT", "meta.db", true)
	list = append(list, dirMistake{name: "restore an old shard and only its newest block", apply: func(t *testing.T, dir string) {
		blocks := glob("shards/000/*.blk")
		newest := blocks[len(blocks)-1]
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "shards/000")))
		copyOver(t, filepath.Join(h.copies["unflushed"], "shards/000"), filepath.Join(dir, "shards/000"))
		copyOver(t, filepath.Join(h.current, newest), filepath.Join(dir, newest))
	}})
	list = append(list, dirMistake{"interrupt the recovery from a swap", func(t *testing.T, dir string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, recoveringName), nil, 0o644))
		for _, move := range [][2]string{{shards[0], shards[0] + movingSuffix}, {shards[1], shards[0]}} {
			_ = os.Rename(filepath.Join(dir, move[0]), filepath.Join(dir, move[1])) // it fails only after another mistake
		}
	}, true})
	return list
}

// TestRecoverFromMistakes applies each mistake, and random pairs of them. If Open rejects the directory, it names
// recover, Check and Recover report a problem, and the directory is usable after the repair.
//
//tier:long
func TestRecoverFromMistakes(t *testing.T) {
	h := newDirHistory(t, "m", 2)
	found, err := Recover(t.Context(), h.current, diskOptions(), func([]Finding) bool { return false })
	require.NoError(t, err, "%+v", found)
	singles := h.mistakes(t, map[string]string{"another store": newDirHistory(t, "other", 2).copies["same flush"], "a larger store": newDirHistory(t, "other", 3).current})
	mistakes, random := slices.Clone(singles), rand.New(rand.NewPCG(1, 2))
	for range 100 {
		a, b := singles[random.IntN(len(singles))], singles[random.IntN(len(singles))]
		mistakes = append(mistakes, dirMistake{name: a.name + ", " + b.name, apply: func(t *testing.T, dir string) {
			a.apply(t, dir)
			b.apply(t, dir)
		}})
	}
	for _, m := range mistakes {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "data")
			require.NoError(t, os.CopyFS(dir, os.DirFS(h.current)))
			m.apply(t, dir)
			got, lost := openOrRecover(t, dir)
			if m.lossless || lost == "nothing" && !strings.Contains(m.name, "store") {
				require.Equal(t, len(h.samples), len(got), "reported as lost: %s", lost)
				require.True(t, within(h.samples, got))
			}
		})
	}
}

// A compaction writes no WAL entry, so Open accepts the manifest from before it.
func TestRecoverDescribesMisplacedFiles(t *testing.T) {
	h := newDirHistory(t, "m", 2)
	for want, mistake := range map[string]func(dir string){
		"MANIFEST: invalid manifest: it belongs to shard 1": func(dir string) {
			copyOver(t, filepath.Join(dir, "shards/001/MANIFEST"), filepath.Join(dir, "shards/000/MANIFEST"))
		},
		"ends at entry 0, so the WAL's files are missing or outdated": func(dir string) {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, "wal")))
		},
	} {
		dir := filepath.Join(t.TempDir(), "data")
		copyOver(t, h.current, dir)
		mistake(dir)
		found, err := Recover(t.Context(), dir, diskOptions(), func([]Finding) bool { return false })
		require.ErrorIs(t, err, ErrDeclined)
		require.Contains(t, fmt.Sprint(found), want)
	}
}

func TestRecoverManifestFromBeforeCompaction(t *testing.T) {
	for _, mistake := range []string{"only the manifest", "served meanwhile", "another block is lost"} {
		t.Run(mistake, func(t *testing.T) {
			dir := t.TempDir()
			o := diskOptions()
			o.Shards = 1
			db, err := Open(dir, o)
			require.NoError(t, err)
			flush := func(at time.Time) {
				_, err := db.Append(t.Context(), pods("m", 0, 50, at))
				require.NoError(t, errors.Join(err, db.Flush(t.Context())))
			}
			flush(start.Add(-100 * 24 * time.Hour))
			require.NoError(t, db.shards()[0].Maintain(t.Context(), start))
			separate := db.shards()[0].Blocks()[0]
			for i := range 8 {
				flush(start.Add(time.Duration(i) * time.Second))
			}
			manifest := filepath.Join(dir, "shards/000/MANIFEST")
			old, err := os.ReadFile(manifest)
			require.NoError(t, err)
			require.NoError(t, db.shards()[0].Maintain(t.Context(), start.Add(time.Hour)))
			require.Less(t, len(db.shards()[0].Blocks()), 9, "no compaction")
			require.NoError(t, db.Close())
			require.NoError(t, os.WriteFile(manifest, old, 0o644))

			want, wantLost := 450, ""
			switch mistake {
			case "served meanwhile":
				db, err = Open(dir, o)
				require.NoError(t, err)
				flush(start.Add(time.Minute))
				require.NoError(t, db.Close())
				want += 50
			case "another block is lost":
				require.NoError(t, os.Remove(filepath.Join(dir, "shards/000", separate.Tier.String(), separate.Name)))
				want -= 50
				wantLost = "up to 50 samples, between " + model.Span(separate.MinT, separate.MaxT)
			}
			found, err := Recover(t.Context(), dir, o, func([]Finding) bool { return true })
			require.NoError(t, err)
			lost := ""
			for _, f := range found {
				lost += f.Lost
			}
			require.Equal(t, wantLost, lost, "%+v", found)
			db, err = Open(dir, o)
			require.NoError(t, err)
			defer db.Close()
			got, _, err := everything(t, db, false)
			require.NoError(t, err)
			require.Len(t, got, want)
		})
	}
}

// openOrRecover returns the samples of a directory. If it requires a recovery, lost is the reported loss or "nothing".
func openOrRecover(t *testing.T, dir string) (samples map[string]uint64, lost string) {
	db, openErr := Open(dir, diskOptions())
	if openErr != nil {
		require.ErrorContains(t, openErr, "strandline recover")
		problems := 0
		require.NoError(t, Check(dir, diskOptions(), func(string, error) { problems++ }))
		require.NotZero(t, problems, "Open: %v", openErr)
		before := listing(t, dir)
		found, err := Recover(t.Context(), dir, diskOptions(), func([]Finding) bool {
			require.Equal(t, before, listing(t, dir))
			return true
		})
		require.NoError(t, err, "Open: %v", openErr)
		require.NotEmpty(t, found, "Open: %v", openErr)
		for _, f := range found {
			lost += f.Lost
		}
		if lost == "" {
			lost = "nothing"
		}
		t.Logf("Open: %v\nRecover: %+v", openErr, found)
		db, err = Open(dir, diskOptions())
		require.NoError(t, err)
	}
	samples, omitted, err := everything(t, db, openErr == nil)
	require.NoError(t, err)
	if len(omitted) > 0 {
		lost = fmt.Sprint(omitted)
	}
	res, err := db.Append(t.Context(), pods("new", 0, 50, start))
	require.NoError(t, errors.Join(err, db.Flush(t.Context()), db.Close()))
	require.Equal(t, 50, res.Samples)
	db, err = Open(dir, diskOptions())
	require.NoError(t, err)
	require.NoError(t, db.Close())
	return samples, lost
}
