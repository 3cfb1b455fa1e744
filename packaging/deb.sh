#!/usr/bin/env bash
# Prints the Debian package of VERSION for the architecture $3. The folder $1 has the binary, the
# man page and the licences, and $2 has the manual.
#
# A package is an ar file with two tar files; see deb(5). It is written here, since only Debian's
# family has dpkg-deb.
set -euo pipefail
root=$1 manual=$2 arch=$3
here=$(dirname "$0")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
data=$work/data control=$work/control
settings=etc/default/oncegate

put() { install -D -m "$1" "$2" "$data/$3"; }
put 755 "$root/oncegate" usr/bin/oncegate
put 644 "$root/oncegate.1" usr/share/man/man1/oncegate.1
put 644 "$here/completion/oncegate.bash" usr/share/bash-completion/completions/oncegate
put 644 "$here/completion/_oncegate" usr/share/zsh/vendor-completions/_oncegate
put 644 "$here/completion/oncegate.fish" usr/share/fish/vendor_completions.d/oncegate.fish
put 644 "$here/../LICENSE" usr/share/doc/oncegate/copyright
put 644 "$here/debian/oncegate.service" usr/lib/systemd/system/oncegate.service
put 644 "$here/debian/default" "$settings"
cp -R "$manual"/* "$root/licenses" "$data/usr/share/doc/oncegate/"
chmod -R u+w,go=rX,a-s "$data"
chmod 640 "$data/$settings" # it may hold a password; systemd reads it as root

mkdir "$control"
install -m 755 "$here/debian/postinst" "$here/debian/prerm" "$control/"
echo "/$settings" >"$control/conffiles"
(cd "$data" && find etc usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum) >"$control/md5sums"
bytes=$(find "$data" -type f -exec cat {} + | wc -c) # du would depend on the file system
# For dpkg, 1.2.3~dev comes before 1.2.3, and 1.2.3-dev after it.
tilde="~"
cat >"$control/control" <<END
Package: oncegate
Version: ${VERSION/-/$tilde}
Section: net
Priority: optional
Architecture: $arch
Maintainer: The Oncegate authors <oncegate@example.invalid>
Installed-Size: $((bytes / 1024))
Recommends: ca-certificates
Description: Idempotence in front of an existing Kafka cluster
 Oncegate is a TCP sidecar. It stops the duplicates that Kafka stores when an
 acknowledgement gets lost and the producer sends its batch again.
END

echo 2.0 >"$work/debian-binary"
"$here/tar.sh" -C "$control" . | gzip -n >"$work/control.tar.gz"
# This --mode replaces that of tar.sh, and keeps the modes from above.
"$here/tar.sh" --mode=u+w -C "$data" . | gzip -n >"$work/data.tar.gz"

echo '!<arch>'
for member in debian-binary control.tar.gz data.tar.gz; do
  size=$(wc -c <"$work/$member")
  printf '%-16s%-12d%-6d%-6d%-8d%-10d`\n' "$member" "$SOURCE_DATE_EPOCH" 0 0 100644 "$size"
  cat "$work/$member"
  ((size % 2 == 0)) || echo # each member begins at an even offset
done
