package degraded

import "bytes"

// lostByName makes the series unavailable whose labels contain "lost".
func lostByName() func([]byte) bool {
	return func(key []byte) bool { return bytes.Contains(key, []byte("lost")) }
}
