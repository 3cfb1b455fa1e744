// Package inject is the admission webhook that puts Oncegate into pods as a
// native sidecar. That is an init container that always restarts (KEP-753). It
// starts before the application, ends after it, and lets Jobs complete.
//
// The webhook reads only the fields of a pod that it needs, and answers with a JSON
// patch (RFC 6902). So unknown fields stay as they are. The types of k8s.io/api
// would make the binary larger by a quarter, and controller-runtime by three
// quarters. Every sidecar would carry that, since it is the same binary.
package inject
