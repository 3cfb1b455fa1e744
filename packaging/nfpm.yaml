# The Debian package. release.sh sets VERSION, GOARCH and two folders. ROOT has the
# binary, the man page and the licences. MANUAL has what manual.sh copies.
name: oncegate
version: ${VERSION}
arch: ${GOARCH}
section: net
maintainer: The Oncegate authors <oncegate@example.invalid>
license: Apache-2.0
description: |
  Idempotence in front of an existing Kafka cluster
  Oncegate is a TCP sidecar. It stops the duplicates that Kafka stores when an
  acknowledgement gets lost and the producer sends its batch again.
recommends: [ca-certificates]
contents:
  - src: ${ROOT}/oncegate
    dst: /usr/bin/oncegate
    expand: true
  - src: ${MANUAL}
    dst: /usr/share/doc/oncegate
    type: tree
    expand: true
  - src: ${ROOT}/licenses
    dst: /usr/share/doc/oncegate/licenses
    type: tree
    expand: true
  - src: ${ROOT}/oncegate.1
    dst: /usr/share/man/man1/oncegate.1
    expand: true
  - src: packaging/completion/oncegate.bash
    dst: /usr/share/bash-completion/completions/oncegate
  - src: packaging/completion/_oncegate
    dst: /usr/share/zsh/vendor-completions/_oncegate
  - src: packaging/completion/oncegate.fish
    dst: /usr/share/fish/vendor_completions.d/oncegate.fish
  - src: LICENSE
    dst: /usr/share/doc/oncegate/copyright
  - src: packaging/debian/oncegate.service
    dst: /usr/lib/systemd/system/oncegate.service
  - src: packaging/debian/default
    dst: /etc/default/oncegate
    type: config|noreplace
    file_info:
      mode: 0640 # it may hold a password; systemd reads it as root
scripts:
  postinstall: packaging/debian/postinst
  preremove: packaging/debian/prerm
