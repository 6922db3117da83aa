package fingerprint

import (
	"crypto/aes"
	"crypto/cipher"

	"github.com/strandline-db/strandline/shard"
)

const (
	// SecretSize is the size of the secret of a Hasher, in bytes.
	SecretSize = 16

	size   = 12 // bytes of a fingerprint
	marker = 0  // precedes a fingerprint in place of a key; no valid key starts with it
)

type fingerprint [size]byte

// Hasher computes fingerprints with the secret of one leader.
//
// A fingerprint is the first 96 bits of the GMAC of the key (NIST SP 800-38D), used as a universal hash function.
// Clients see neither the secret nor any fingerprint, so they cannot construct a series that collides with one of
// another team. The nonce can therefore be constant.
type Hasher struct {
	gcm   cipher.AEAD
	nonce [12]byte
}

// NewHasher returns the Hasher for a random secret of SecretSize bytes. It fails in Go's FIPS 140-only mode.
func NewHasher(secret []byte) (*Hasher, error) {
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}
	return &Hasher{gcm: gcm}, nil
}

// newBuffer returns a buffer for Hasher.marked.
func newBuffer() []byte { return make([]byte, 0, 1+aes.BlockSize) }

// marked returns the marker and the fingerprint of a key. It overwrites buf.
func (h *Hasher) marked(buf, key []byte) []byte {
	return h.gcm.Seal(append(buf[:0], marker), h.nonce[:], nil, key)[:1+size]
}

// Abbreviate appends a write operation to dst, with fingerprints in place of its keys, except for those in keep, which has
// ascending positions among the keys. ok is false if op is not a valid write.
func (h *Hasher) Abbreviate(dst, op []byte, keep []int) (_ []byte, ok bool) {
	buf := newBuffer()
	position := -1
	return shard.RewriteKeys(dst, op, func(key []byte) (uint32, []byte) {
		position++
		if len(keep) > 0 && keep[0] == position {
			keep = keep[1:]
			return 0, key
		}
		return 0, h.marked(buf, key)
	})
}
