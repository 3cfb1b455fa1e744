#!/bin/sh
# Prints a tar file that does not depend on who made it, or when. The arguments are those of GNU tar.
exec tar --format=gnu --sort=name --owner=0 --group=0 --numeric-owner --mode=u+w,go=rX --mtime="@$SOURCE_DATE_EPOCH" -c "$@"
