#!/bin/busybox sh
# The first process of the guest. It runs the lines that arrive on the serial port, and reports the status of each.
/bin/busybox --install -s /sbin
export PATH=/bin:/sbin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs dev /dev
mount -t tmpfs tmpfs /tmp
stty -echo -onlcr
for module in /modules/*; do insmod "$module"; done
ifconfig lo 127.0.0.1 up
ifconfig eth0 10.0.2.15 netmask 255.255.255.0 up
echo "@@ 0"
while read -r line; do
    eval "$line" </dev/null 2>&1
    printf '\n@@ %s\n' $?
done
