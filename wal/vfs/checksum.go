package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
)

// ErrChecksum is returned if the checksum of a JSON object does not match its content.
var ErrChecksum = errors.New("checksum mismatch")

// checksumKey begins the last field of an object. Its value is the CRC32C of the preceding bytes, in hex.
const checksumKey = `,"crc32c":"`

// AddChecksum adds a checksum as the last field of a JSON object that has at least one field. Readers that
// do not know the field ignore it.
func AddChecksum(object []byte) []byte {
	body := bytes.TrimSpace(bytes.TrimSuffix(bytes.TrimSpace(object), []byte("}")))
	return appendChecksum(bytes.Clone(body), body)
}

// VerifyChecksum returns ErrChecksum if an object has changed since AddChecksum. It accepts an object without
// a checksum, as earlier versions wrote them.
func VerifyChecksum(object []byte) error {
	i := bytes.LastIndex(object, []byte(checksumKey))
	if i >= 0 && !bytes.Equal(object[i:], appendChecksum(nil, object[:i])) {
		return ErrChecksum
	}
	return nil
}

func appendChecksum(dst, body []byte) []byte {
	return fmt.Appendf(dst, "%s%08x\"}\n", checksumKey, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
}
