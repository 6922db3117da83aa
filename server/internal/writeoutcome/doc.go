// Package writeoutcome counts the outcome of every HTTP write request, and finds the senders that keep being rejected.
//
// The server calls [Recorder.Record] once per request, after the response is complete, whichever stage has written it.
// The outcome follows from the status code. Where one status has several causes, the stage that knows the cause
// records it with [Set]. The built-in alerts about writes read the two metrics of the Recorder.
//
// A sender is a credential and an address. It is reported if the same outcome keeps recurring for 90 seconds, so a single
// request or a short burst never is. A request without a token or a known user must also look like that of a metrics client,
// which excludes port scanners.
//
// Memory and label values are bounded. Credential names come from the configuration or from a verified identity, and
// addresses are parsed. If a limit is reached, senders are reported with less detail, but not omitted.
//
// A Recorder is safe for concurrent use, and retains no part of a request.
package writeoutcome
