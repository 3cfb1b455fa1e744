// Package kafka runs real Apache Kafka clusters for tests. Brokers are Java processes
// that listen on loopback addresses. The package downloads Kafka with Maven; it needs
// java (25 or later) and mvn, but no containers.
//
// A cluster takes seconds to start. Therefore the tests of a package share a
// [SharedCluster], and each uses its own topics. A test that needs another configuration
// starts its own cluster with [Start]. The package's TestMain calls [Main].
//
// Each broker has two listeners. DIRECT is for admin clients and for checks. FAULTY is
// for the clients under test. Its advertised address is on [FaultyHost], where nothing
// listens until a test puts a fault proxy there. So a client that uses this address
// reaches every broker through a fault proxy.
package kafka
