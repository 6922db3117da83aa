// Package admission ties a read of the budget (see package budget) to an HTTP request, so that the
// read lasts until the response has been sent. The server begins the read; handlers use its context.
//
// A Read must be used only by the goroutine that serves its request. Its contexts can be used by any.
package admission
