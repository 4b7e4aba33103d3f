//! The checks of persistent memory, on a tree that imitates the sysfs of Linux 6.12.

mod badblocks;
mod durability;
mod machine;
mod shutdowns;
