// Package redirect makes the kernel send an application's connections to Oncegate.
package redirect

// Rules say which connections of this network namespace are redirected. Connections that stay
// inside the namespace never are.
type Rules struct {
	Ports []uint16 // connections to these ports, at any address
	To    uint16   // go to this port of 127.0.0.1 or ::1
	User  uint32   // except those of this user, which is Oncegate's
}
