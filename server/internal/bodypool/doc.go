// Package bodypool reuses the buffers of request bodies, as received and after decompression. A caller owns a buffer
// from Get until Put, and accounts for its memory. A Pool is safe for concurrent use, and its zero value is empty.
package bodypool
