// Package proxytest runs a whole proxy in front of an embedded broker. Only tests import it: those
// of proxy, of relay, and of the folders in proxy/test.
//
// NewRig starts both. Rig.Dial returns a client that sends single requests, and Rig.Direct one that
// goes straight to the broker. InBubble does the same with a network and a clock in memory.
package proxytest
