package scrapepage

import (
	"strings"
	"unsafe"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/shard/model"
)

// Most series of a target differ from many others only in their metric name or bucket bound. A key is therefore stored as two
// parts, each of which series share.

// keyPart is two pieces of a key. It is immutable.
type keyPart struct{ first, second string }

// splitKey is a series key, in the order metric.first, labels.first, metric.second, labels.second.
type splitKey struct {
	metric *keyPart // the labels up to __name__, and the label le
	labels *keyPart // the other labels before and after le
}

func (p *keyPart) len() int { return len(p.first) + len(p.second) }

// bytes returns the memory of a part. The allocator rounds the size of its text up.
func (p *keyPart) bytes() int64 { return int64(keyPartBytes + p.len() + p.len()/8) }

func (k splitKey) len() int { return k.metric.len() + k.labels.len() }

func (k splitKey) equal(other splitKey) bool {
	return *k.metric == *other.metric && *k.labels == *other.labels
}

func (k splitKey) appendTo(dst []byte) []byte {
	dst = append(dst, k.metric.first...)
	dst = append(dst, k.labels.first...)
	dst = append(dst, k.metric.second...)
	return append(dst, k.labels.second...)
}

// keySplitter shares the parts of the keys that it has split. It lives for one scrape, in which the series of an object
// usually appear together. The zero value is ready for use.
type keySplitter struct {
	parts map[keyPart]*keyPart
	bytes int64 // of all parts
}

// split returns a copy of a key.
func (s *keySplitter) split(key []byte) splitKey {
	var afterName, beforeBound, afterBound int
	for rest := key; len(rest) > 0; {
		name, _, next, ok := model.NextKeyLabel(rest)
		if !ok || string(name) > commonmodel.BucketLabel {
			break
		}
		rest = next
		afterBound = len(key) - len(rest)
		if string(name) != commonmodel.BucketLabel {
			beforeBound = afterBound
		}
		if string(name) <= commonmodel.MetricNameLabel {
			afterName = afterBound
		}
	}
	text := asString(key)
	return splitKey{
		metric: s.share(keyPart{text[:afterName], text[beforeBound:afterBound]}),
		labels: s.share(keyPart{text[afterName:beforeBound], text[afterBound:]}),
	}
}

// share returns a copy of a part.
func (s *keySplitter) share(part keyPart) *keyPart {
	if known := s.parts[part]; known != nil {
		return known
	}
	var text strings.Builder
	text.Grow(part.len())
	text.WriteString(part.first)
	text.WriteString(part.second)
	shared := &keyPart{text.String()[:len(part.first)], text.String()[len(part.first):]}
	if s.parts == nil {
		s.parts = map[keyPart]*keyPart{}
	}
	s.parts[*shared] = shared
	s.bytes += shared.bytes()
	return shared
}

// keyMeter adds up the memory of keys, counting each part once. The zero value is ready for use.
type keyMeter struct {
	counted  map[*keyPart]struct{}
	previous splitKey
	bytes    int64
}

func (m *keyMeter) add(key splitKey) {
	if key.metric != m.previous.metric {
		m.addPart(key.metric)
	}
	if key.labels != m.previous.labels {
		m.addPart(key.labels)
	}
	m.previous = key
}

func (m *keyMeter) addPart(part *keyPart) {
	if _, ok := m.counted[part]; ok {
		return
	}
	if m.counted == nil {
		m.counted = map[*keyPart]struct{}{}
	}
	m.counted[part] = struct{}{}
	m.bytes += part.bytes()
}

// asString converts bytes without copying them. They must not change while the result is in use.
func asString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
