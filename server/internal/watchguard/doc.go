// Package watchguard ends requests to the Kubernetes API server that hang, so that the client repeats them.
//
// The API server ends each watch after at most 10 minutes, even if nothing changes. The client library does not enforce
// that timeout, and its HTTP/2 pings detect neither a hung request handler nor a failure behind a proxy.
package watchguard
