// Package routingtest lets the tests of a feature call its handlers without a server. It does not authorize requests or
// admit them to the budget of reads. It has no state, and is safe for concurrent use.
package routingtest
