package replicator

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
)

const goldenTimes = `{"version":1,"shards":[[[7,1700000000900],[9,1700000001000]],null],"crc32c":"d518b225"}` + "\n"

func TestTimesFormat(t *testing.T) {
	if got, _, err := decodeTimes([]byte(goldenTimes), 2); err != nil || !slices.Equal(got[0], applyMarks{{7, interval{0, 1700000000900}}, {9, interval{0, 1700000001000}}}) {
		t.Errorf("decoded %v, %v", got, err)
	}
	b, err := encodeTimes([]applyMarks{{{5, interval{50, 100}}, {7, interval{800, 900}}, {9, interval{0, 1000}}}, nil}, nil)
	if err != nil || !bytes.HasPrefix(b, []byte(`{"version":1,"shards":[[[7,900,50],[9,1000,0]],null],`)) {
		t.Fatalf("encoded %s, %v", b, err)
	}
	if got, _, err := decodeTimes(b, 2); err != nil || !slices.Equal(got[0], applyMarks{{7, interval{50, 900}}, {9, interval{0, 1000}}}) {
		t.Errorf("decoded %v, %v", got, err)
	}
	for _, torn := range [][]byte{b[:len(b)/2], bytes.Replace(b, []byte("[9"), []byte("[8"), 1)} {
		if _, _, err := decodeTimes(torn, 2); err == nil {
			t.Errorf("accepted %s", torn)
		}
	}
}

func FuzzDecodeTimes(f *testing.F) {
	f.Add([]byte(`{"version":1,"shards":[[[7,5],[9,4]],null]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if shards, deletion, err := decodeTimes(b, 2); err == nil {
			if b, err = encodeTimes(shards, deletion); err == nil {
				_, _, err = decodeTimes(b, 2)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestApplyMarksAreBoundedAndContainTheTime(t *testing.T) {
	s, rng := &shipStream{maxMarks: 64}, rand.New(rand.NewPCG(1, 2))
	times, now := map[uint64]int64{}, int64(1e12)
	for index := uint64(1); index <= 5000; index++ {
		if now += rng.Int64N(5); index == 2500 {
			now -= 3600_000
		}
		times[index] = now
		s.note(index, 0, interval{now, now})
	}
	marks := s.marks()
	if len(marks) > 64 {
		t.Errorf("%d marks", len(marks))
	}
	for _, index := range slices.Sorted(maps.Keys(times)) {
		if m := marks.from(index)[0]; m.earliest > times[index] || m.latest < times[index] || m.latest-m.earliest > 1000 {
			t.Fatalf("entry %d of the time %d has the interval %v", index, times[index], m.interval)
		}
	}
}

func TestAgreedKeep(t *testing.T) {
	for _, c := range []struct {
		recorded time.Duration
		uses     []Use
		want     time.Duration
	}{
		{14, keeps(1, 1, 1), 1},
		{14, keeps(1, 14, 14), 14},
		{14, keeps(1, 7, 7), 14},
		{14, keeps(1, 1, 0), 14},
		{14, keeps(0, 0, 0), 14},
		{14, keeps(14, 30, 0), 30},
		{14, nil, 14},
		{0, keeps(1, 14), 14},
		{0, keeps(1, 0), 0},
		{0, nil, 0},
	} {
		require.Equal(t, c.want, agreedKeep(c.recorded, c.uses), "%+v", c)
	}
}

func keeps(values ...time.Duration) (uses []Use) {
	for _, keep := range values {
		uses = append(uses, Use{BackupKeep: keep})
	}
	return uses
}

func TestUncertainRetentionMakesTimesAmbiguous(t *testing.T) {
	for _, op := range [][]byte{shard.AppendCutOp(nil, 1), shard.AppendKeepOp(nil, 1, 2), shard.AppendRetentionOp(nil, 1, nil), shard.AppendDownsampleOp(nil, nil, "")} {
		c, e := &sectionBuilder{}, &wal.Entry{Index: 1, Data: append(shard.PayloadHeader(nil), op...)}
		c.add(e, interval{10_000, 10_200}, 10_200)
		require.Empty(t, c.timing.Ambiguous)
		e.Index++
		c.add(e, interval{20_000, 60_000}, 60_000)
		require.Equal(t, []bucket.Range{{From: 20_000, To: 59_999}}, c.timing.Ambiguous, "%q", op)
	}
}

func TestObjectStateOfManyShardsFitsInARecord(t *testing.T) {
	o := &Owner{env: &Env{Shards: &fakeNode{shards: make([]*shard.Shard, 8)}}}
	s := o.emptyState()
	s.grow(datadir.MaxShards)
	for i := range s.Streams {
		n, node := uint64(1e9+7919*i*i), fmt.Sprint("strandline-", i%100, ".strandline.monitoring.svc")
		s.Streams[i] = streamProgress{Shipper: node, Start: n / 3, Shipped: n, Time: 1.8e12 + int64(n), Limit: n + 9, LastSplit: i + 1,
			segmentCounts: segmentCounts{1000, n / 7}, Uploader: node, State: &publishedState{n / 2, 1.8e12 - int64(n), digest(fmt.Sprint(i))}}
	}
	value, err := s.encode()
	require.NoError(t, err)
	require.LessOrEqual(t, len(value), model.MaxRecordValue)
	require.Equal(t, s, o.parse(model.Record{Value: value}))
	require.Equal(t, o.emptyState(), o.parse(model.Record{Value: value[:len(value)/2]}))
}

// TestSegmentOmitsUnknownSplit: another node has shipped a split that this node has not applied yet. A section
// with that split would make the whole segment invalid.
func TestSegmentOmitsUnknownSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newFakeNode(t)
		u.write(1)
		require.NoError(t, u.r.Sync(t.Context()))
		store := u.r.Status().Store
		_, err := u.r.Owner.update(t.Context(), store, func(s *objectState) error {
			s.passSplits(model.Layout{Base: s.shards(), Shards: s.shards() + 1}, 0, s.shards()+1, true)
			return nil
		})
		require.NoError(t, err)
		before := len(u.keys(store, bucket.KindLog))
		require.NoError(t, u.r.Shipper.Ship(t.Context(), true))
		keys := u.keys(store, bucket.KindLog)
		require.Greater(t, len(keys), before)
		for _, key := range keys {
			_, err := bucket.DecodeSegment(key, u.get(key))
			require.NoError(t, err)
		}
	})
}

func TestOverwrittenObjectIsAuditedAfterALargeDownload(t *testing.T) {
	h := newFakeNode(t)
	data := strings.Repeat("x", smallObject+1)
	key := bucket.Key{Store: bucket.NewID(), Kind: bucket.KindFile, ID: fmt.Sprintf("%x", sha256.Sum256([]byte(data)))}
	o := auditedObject{Ref: catalog.FileRef(bucket.File{Key: key, Size: int64(len(data))}), finding: &auditFinding{}}
	c := &contentChecker{env: h.r.env}
	for _, data := range []string{data, "y" + data[1:]} {
		require.Empty(t, o.finding.Problem)
		require.NoError(t, h.store.Put(t.Context(), key.String(), strings.NewReader(data), int64(len(data))))
		o.listed.Modified++
		require.NoError(t, c.check(t.Context(), []auditedObject{o}))
		c.credit = -100 * auditBytes
	}
	require.Equal(t, []bucket.Key{key}, o.finding.Corrupt)
}
