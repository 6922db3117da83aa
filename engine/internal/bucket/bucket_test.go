package bucket

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/shard/model"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

const store, random = "00112233aabbccdd", "0123456789abcdef"

var (
	fileKey  = Key{Store: store, Kind: KindFile, Shard: 3, Seq: 1, ID: strings.Repeat(random, 4)}
	stateKey = Key{Store: store, Kind: KindState, Shard: 3, Seq: 2, Index: 40, Time: 1700000000000, ID: random}
	logKey   = Key{Store: store, Kind: KindLog, Seq: 7, Time: 1700000060000, ID: random}
	metaKey  = Key{Store: store, Kind: KindMeta, Seq: 7, Time: 1700000060000, ID: random}
)

func TestKeys(t *testing.T) {
	for want, key := range map[string]Key{
		store + "/claims/000000000009-" + random:                     {Store: store, Kind: KindClaim, Seq: 9, ID: random},
		store + "/tier/003/000000000009-" + random:                   {Store: store, Kind: KindTier, Shard: 3, Seq: 9, ID: random},
		store + "/files/003/000000000001-" + fileKey.ID:              fileKey,
		store + "/state/003/000000000002-40-1700000000000-" + random: stateKey,
		store + "/log/000000000007-1700000060000-" + random:          logKey,
		store + "/meta/000000000007-1700000060000-" + random:         metaKey,
	} {
		if got, ok := ParseKey(want); !ok || got != key || key.String() != want {
			t.Errorf("ParseKey(%s) = %v, %v; want %v", want, got, ok, key)
		}
		for _, foreign := range []string{want + ".bak", want + "/x", "x/" + want, want[1:], strings.Replace(want, "00000", "0000", 1), strings.ToUpper(want)} {
			if _, ok := ParseKey(foreign); ok {
				t.Errorf("ParseKey accepted %s", foreign)
			}
		}
	}
}

type decodedSegment struct {
	Sections []Section
	Entries  []Entry
}

func decode(key Key, b []byte) (any, error) {
	switch key.Kind {
	case KindState:
		return DecodeState(key, b)
	case KindMeta:
		return DecodeMeta(key, b)
	}
	s, err := DecodeSegment(key, b)
	if err != nil {
		return nil, err
	}
	out := &decodedSegment{}
	for _, c := range s.Sections {
		data := b[min(c.Offset, int64(len(b))):min(c.Offset+c.Size, int64(len(b)))]
		err = errors.Join(err, s.Entries(c, data, func(e Entry) error {
			out.Entries = append(out.Entries, Entry{e.Index, e.Time, bytes.Clone(e.Data)})
			return nil
		}))
		out.Sections = append(out.Sections, Section{Shard: c.Shard, First: c.First, Last: c.Last, Until: c.Until})
	}
	return out, err
}

type example struct {
	key     Key
	encoded []byte
	decoded any
}

func examples(t testing.TB) []example {
	must := func(b []byte, err error) []byte {
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	format := Format{Shards: 8, PairLabel: "replica", Level: 2}
	state := &State{Key: stateKey, Format: format, Node: "n1", Offer: []byte("manifest"),
		Files: []File{{Name: "1.blk", Key: fileKey, Size: 100, Source: "source"}}, Objects: []string{"object"}}
	record := model.Record{Key: "dashboards/a", Rev: 5, Value: []byte("{}")}
	meta := &Meta{Key: metaKey, Metadata: []model.Metadata{{Metric: "up", Type: "gauge"}}, Records: []model.Record{record},
		Changes: []Change{{Time: 1700000001000, Record: record}, {Time: 1700000002000, Record: model.Record{Key: "dashboards/b", Rev: 6}}}}
	want := &decodedSegment{
		Sections: []Section{{Shard: 0, First: 8, Last: 7, Until: 9}, {Shard: 3, First: 41, Last: 46, Until: 9}},
		Entries:  []Entry{{41, 5, []byte("a")}, {42, 7, make([]byte, 256<<10)}, {44, 6, []byte("b")}, {45, 2, []byte("c")}},
	}
	var w SectionWriter
	for _, e := range want.Entries {
		w.Add(e)
	}
	segment := &Segment{Key: logKey, Format: format, Sections: append([]Section{}, want.Sections...)}
	increment := &Meta{Key: metaKey, Records: meta.Records, Increment: &Increment{Base: metaKey, DeletedMetrics: []string{"up"}, DeletedRecords: []string{"dashboards/b"}}}
	increment.Key.ID = IncrementID(metaKey)
	return []example{{stateKey, must(state.Encode()), state}, {metaKey, must(meta.Encode()), meta}, {increment.Key, must(increment.Encode()), increment},
		{logKey, must(segment.Encode(nil, w.Blocks())), want}}
}

// The compressor's output depends on its version and the CPU, so golden files are only decoded.
func TestGolden(t *testing.T) {
	for _, x := range examples(t) {
		name := fmt.Sprintf("testdata/%s.v%d.golden", x.key.Kind, x.encoded[4])
		if *rewrite {
			if err := os.WriteFile(name, x.encoded, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		golden, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range [][]byte{golden, x.encoded} {
			if got, err := decode(x.key, b); err != nil || !reflect.DeepEqual(got, x.decoded) {
				t.Errorf("%s decoded to different contents; error: %v", name, err)
			}
		}
	}
}

func TestCorruptionIsDetected(t *testing.T) {
	for _, x := range examples(t) {
		other := x.key
		other.Seq++
		if _, err := decode(other, x.encoded); err == nil {
			t.Errorf("%s was accepted as %s", x.key, other)
		}
		for i := range x.encoded {
			flipped := bytes.Clone(x.encoded)
			flipped[i] ^= 1
			for _, b := range [][]byte{flipped, x.encoded[:i]} {
				var corruption *model.CorruptionError
				if _, err := decode(x.key, b); !errors.As(err, &corruption) && !errors.Is(err, model.ErrVersion) {
					t.Fatalf("%s with a change at byte %d: %v", x.key, i, err)
				}
			}
		}
	}
}

// FuzzDecode also adds valid checksums to its input, so that it reaches the code behind them.
func FuzzDecode(f *testing.F) {
	for _, x := range examples(f) {
		size, _ := HeaderBytes(x.key, x.encoded)
		text, _ := s2.Decode(nil, x.encoded[FrameBytes:size])
		f.Add(x.key.String(), text)
		f.Add(x.key.String(), x.encoded[size:])
	}
	f.Fuzz(func(t *testing.T, name string, b []byte) {
		key, ok := ParseKey(name)
		if !ok {
			return
		}
		_, _ = decode(key, b)
		_, _ = decode(key, frame().Encode(firstVersion, s2.Encode(nil, b)))
		c, last := Section{First: 41, Last: 46, Size: int64(len(b)), CRC: header.Checksum(b)}, uint64(40)
		_ = new(Segment).Entries(c, b, func(e Entry) error {
			if e.Index <= last || e.Index > c.Last {
				t.Fatalf("entry %d follows entry %d", e.Index, last)
			}
			last = e.Index
			return nil
		})
	})
}

// Releases without splits reject an object only if its version differs.
func TestObjectsOfSplitShards(t *testing.T) {
	for _, c := range []struct {
		base, lastSplit int
		version         byte // 0 if the object is invalid
	}{{0, 0, firstVersion}, {2, 0, splitVersion}, {2, 4, splitVersion}, {0, 4, 0}, {2, 5, 0}, {2, -1, 0}, {6, 0, 0}, {-1, 0, 0}} {
		f := Format{Shards: 5, BaseShards: c.base}
		state, err := (&State{Key: stateKey, Format: f, LastSplit: c.lastSplit}).Encode()
		segment, segmentErr := (&Segment{Key: logKey, Format: f, Sections: []Section{{Shard: 3, First: 1, LastSplit: c.lastSplit}}}).Encode(nil)
		if err := errors.Join(err, segmentErr); err != nil {
			t.Fatal(err)
		}
		for key, b := range map[Key][]byte{stateKey: state, logKey: segment} {
			if _, err := decode(key, b); (err == nil) != (c.version > 0) || err == nil && b[4] != c.version {
				t.Errorf("%+v: %s has version %d: %v", c, key.Kind, b[4], err)
			}
		}
	}
}
