package pushgroups

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

const (
	groupPrefix   = "rules/push-groups/"
	formatVersion = 1
	// fixedBytes is the size of the push time, the start timestamp and the value of an encoded series.
	fixedBytes = 24
)

var groupTable = recordtable.Raw[[]byte](groupPrefix)

// header is the part of a record that can be read without decompressing it. See FORMAT.md.
type header struct {
	Version  int               `json:"version"`
	Labels   map[string]string `json:"labels"`
	Team     string            `json:"team,omitempty"`
	Scope    string            `json:"scope,omitempty"`
	Share    string            `json:"share,omitempty"`
	PushedAt int64             `json:"pushedAt"`
	Series   int               `json:"series"`
	Bytes    int               `json:"bytes"`
}

// group is a decoded record.
type group struct {
	header
	series []series

	key string
	rev uint64
	err error // why the record cannot be decoded; the group then has no series and no owner
}

// prefixOf returns the common prefix of the records with some grouping labels.
func prefixOf(grouping labels.Labels) string {
	sum := sha256.Sum256(model.AppendKey(nil, grouping))
	return fmt.Sprintf("%s%x/", groupPrefix, sum[:16])
}

// records returns the records of all groups, sorted by key. Their values are not copied, and must not be modified.
func (s *Service) records() (records []model.Record) {
	for r := range s.o.Records.AllRecords() {
		if strings.HasPrefix(r.Key, groupPrefix) {
			records = append(records, r)
		}
	}

	slices.SortFunc(records, func(a, b model.Record) int { return strings.Compare(a.Key, b.Key) })
	return records
}

// load returns the groups of all senders with some grouping labels.
func (s *Service) load(grouping labels.Labels) (groups []*group) {
	for _, r := range s.o.Records.Records(prefixOf(grouping)) {
		groups = append(groups, groupOf(r))
	}
	return groups
}

// groupOf decodes a record. No memory budget covers the result, so a loop over all records must not retain it.
func groupOf(r model.Record) *group {
	g, err := decodeGroup(r.Value)
	if err != nil {
		g = &group{err: fmt.Errorf("%w: %s: %w", errCorrupt, r.Key, err)}
	}

	g.key = r.Key
	g.rev = r.Rev
	return g
}

func (g *group) guard() model.Guard { return model.Guard{Key: g.key, Rev: g.rev} }

// change returns the change that stores the group, or deletes it if it has no series. It updates the totals in the header.
func (g *group) change() (model.Change, error) {
	if len(g.series) == 0 {
		return model.Change{Key: g.key, Delete: true}, nil
	}

	g.Version = formatVersion
	g.Series = len(g.series)
	if slices.ContainsFunc(g.series, isPushTime) { // The client has not sent it, so it does not count toward the limits.
		g.Series--
	}

	g.Bytes = len(g.Scope) + labelBytes(g.Labels)
	size := 0
	for i := range g.series {
		size += g.series[i].size()
	}
	g.Bytes += size

	const usualLengthBytes = 3 // of the two variable fields
	body := make([]byte, 0, size+usualLengthBytes*len(g.series))
	for i := range g.series {
		body = appendSeries(body, &g.series[i])
	}

	encoded, err := json.Marshal(&g.header)
	if err != nil {
		return model.Change{}, err
	}
	encoded = append(encoded, '\n')
	encoded = append(encoded, snappy.Encode(nil, body)...)
	if g.Series > maxGroupSeries || len(body) > maxGroupBytes || len(encoded) > model.MaxRecordValue {
		return model.Change{}, errGroupTooLarge()
	}
	return groupTable.Put(g.key, encoded)
}

func labelBytes(ls map[string]string) (n int) {
	for name, value := range ls {
		n += len(name) + len(value)
	}
	return n
}

func appendSeries(dst []byte, x *series) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(x.pushedAt))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(x.start))
	dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(x.value))
	for _, field := range [][]byte{x.key, x.histogram} {
		dst = binary.AppendUvarint(dst, uint64(len(field)))
		dst = append(dst, field...)
	}
	return dst
}

// decodeHeader also returns the compressed series.
func decodeHeader(record []byte) (h header, compressed []byte, _ error) {
	line, compressed, _ := bytes.Cut(record, []byte("\n"))
	if err := json.Unmarshal(line, &h); err != nil {
		return header{}, nil, err
	}
	if h.Version != formatVersion {
		return header{}, nil, fmt.Errorf("unknown version %d", h.Version)
	}
	return h, compressed, nil
}

func decodeGroup(record []byte) (*group, error) {
	h, compressed, err := decodeHeader(record)
	if err != nil {
		return nil, err
	}

	// The decoder allocates the declared length.
	if n, err := snappy.DecodedLen(compressed); err != nil || n > maxGroupBytes {
		return nil, snappy.ErrCorrupt
	}
	body, err := snappy.Decode(nil, compressed)
	if err != nil {
		return nil, err
	}

	g := &group{header: h, series: make([]series, 0, max(0, min(h.Series, len(body)/fixedBytes))+1)}
	for len(body) > 0 {
		var x series
		if x, body, err = decodeSeries(body); err != nil {
			return nil, err
		}
		g.series = append(g.series, x)
	}
	return g, nil
}

// decodeSeries returns the first series in b, which refers to b.
func decodeSeries(b []byte) (x series, rest []byte, _ error) {
	if len(b) < fixedBytes {
		return x, nil, fmt.Errorf("a series has only %d bytes", len(b))
	}
	x.pushedAt = int64(binary.LittleEndian.Uint64(b))
	x.start = int64(binary.LittleEndian.Uint64(b[8:]))
	x.value = math.Float64frombits(binary.LittleEndian.Uint64(b[16:]))

	rest = b[fixedBytes:]
	for _, field := range []*[]byte{&x.key, &x.histogram} {
		length, n := binary.Uvarint(rest)
		if n <= 0 || length > uint64(len(rest)-n) {
			return x, nil, fmt.Errorf("a field exceeds the remaining %d bytes", len(rest))
		}
		end := n + int(length)
		*field = rest[n:end:end]
		rest = rest[end:]
	}

	if len(x.histogram) > 0 {
		if _, err := decodeHistogram(x.histogram); err != nil {
			return x, nil, err
		}
	}
	return x, rest, model.CheckKey(x.key)
}
