package bucket

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Kind is the type of an object, and the second element of its key.
type Kind string

// The kinds of objects.
const (
	KindClaim Kind = "claims" // proof that a process owns the store; empty
	KindFile  Kind = "files"  // a block or a series table
	KindState Kind = "state"  // a State
	KindLog   Kind = "log"    // a Segment
	KindMeta  Kind = "meta"   // a Meta
	KindTier  Kind = "tier"   // a block of the object-store tier
	KindMarks Kind = "marks"  // Marks
)

// Key identifies an object. Fields that its kind does not use are zero.
type Key struct {
	Store string
	Kind  Kind
	Shard int // files, states and tier objects
	// Seq orders objects without a clock. It is the generation of a state, the generation that a file
	// was uploaded for, the counter of a claim, the log index of a tier object's seal, the pass that wrote
	// Marks, or the revision of the records when a segment or a Meta was made.
	Seq   uint64
	Index uint64 // states: the last log index included
	Time  int64  // states, segments and Metas: Unix milliseconds on the writer's clock; not negative
	// ID is the SHA-256 of a file, the session of a claim, or random. It is in hexadecimal.
	ID string
}

// NewID returns a random ID for a store, a session or a key.
func NewID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // It never fails.
	return hex.EncodeToString(b[:])
}

// Millis converts t to the Time of a key.
func Millis(t time.Time) int64 { return max(0, t.UnixMilli()) }

// Prefix returns the common prefix of a store's keys of one kind.
func Prefix(store string, kind Kind) string { return store + "/" + string(kind) + "/" }

// ShardPrefix returns the common prefix of a shard's files, states or tier objects.
func ShardPrefix(store string, kind Kind, shard int) string {
	return fmt.Sprintf("%s%03d/", Prefix(store, kind), shard)
}

// SeqPrefix returns the common prefix of the keys that have the same store, kind, shard and Seq as k.
func (k Key) SeqPrefix() string {
	if k.Kind == KindFile || k.Kind == KindState || k.Kind == KindTier {
		return fmt.Sprintf("%s%012d-", ShardPrefix(k.Store, k.Kind, k.Shard), k.Seq)
	}
	return fmt.Sprintf("%s%012d-", Prefix(k.Store, k.Kind), k.Seq)
}

// String returns the key in the object store.
func (k Key) String() string {
	switch k.Kind {
	case KindState:
		return fmt.Sprintf("%s%d-%d-%s", k.SeqPrefix(), k.Index, k.Time, k.ID)
	case KindLog, KindMeta:
		return fmt.Sprintf("%s%d-%s", k.SeqPrefix(), k.Time, k.ID)
	}
	return k.SeqPrefix() + k.ID
}

// ParseKey is the inverse of Key.String. It reports false for any other key.
func ParseKey(s string) (Key, bool) {
	parts := strings.Split(s, "/")
	if len(parts) < 3 {
		return Key{}, false
	}
	fields := strings.Split(parts[len(parts)-1], "-")
	k := Key{Store: parts[0], Kind: Kind(parts[1]), ID: fields[len(fields)-1]}
	// An invalid number fails the comparison with s below.
	number := func(list []string, i, bits int) (n uint64) {
		if i < len(list) {
			n, _ = strconv.ParseUint(list[i], 10, bits)
		}
		return n
	}
	k.Seq = number(fields, 0, 64)
	idLen := 16
	switch k.Kind {
	case KindClaim, KindMarks:
	case KindTier:
		k.Shard = int(number(parts, 2, 16))
	case KindFile:
		k.Shard, idLen = int(number(parts, 2, 16)), 64
	case KindState:
		k.Shard, k.Index, k.Time = int(number(parts, 2, 16)), number(fields, 1, 64), int64(number(fields, 2, 63))
	case KindLog, KindMeta:
		k.Time = int64(number(fields, 1, 63))
	default:
		return Key{}, false
	}
	if !isHex(k.Store, 16) || !isHex(k.ID, idLen) || k.String() != s {
		return Key{}, false
	}
	return k, true
}

func isHex(s string, length int) bool {
	return len(s) == length && strings.Trim(s, "0123456789abcdef") == ""
}

// MarshalText implements encoding.TextMarshaler.
func (k Key) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *Key) UnmarshalText(b []byte) error {
	parsed, ok := ParseKey(string(b))
	if !ok {
		return fmt.Errorf("invalid object key %.200q", b)
	}
	*k = parsed
	return nil
}
