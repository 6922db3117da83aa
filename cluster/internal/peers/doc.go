// Package peers connects a node to the other nodes, by name.
//
//   - [AddressBook] maps names to addresses.
//   - [Pool] holds the links and sends requests.
//   - [Liveness] fails requests early when a quorum is unreachable.
//
// The package accesses the network only through rpc.LinkOptions, and stores nothing. The caller owns each
// response. All methods are safe for concurrent use.
package peers
