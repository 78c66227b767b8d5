#!/bin/sh
# Stops the services when the package is removed, but not when it is upgraded. dpkg passes the
# action, and rpm passes the number of versions that remain installed.
case "$1" in
  remove | 0) ;;
  *) exit 0 ;;
esac
if [ -d /run/systemd/system ]; then
  for component in broker minion server controller standalone; do
    # A failure, for example for a masked unit, must not make the package impossible to remove.
    systemctl disable --now "alluvium-$component.service" || true
  done
fi
