//! Gives the users of a host page access to its shared memory.

use std::fs::{File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};

/// Gives a file that this process has created the access rights of the page.
///
/// It calls `fchown` only as a last resort, because systemd's `SystemCallFilter=~@privileged` kills a process for that call.
pub(super) fn share_like(file: &File, page: &Metadata) -> io::Result<()> {
    let (own, mode) = (file.metadata()?, page.mode() & 0o666);
    // Only root can give a file away. Otherwise the owner of the page has access through the group.
    let changes_owner = own.uid() == 0 && page.uid() != 0;
    if changes_owner && fchown(file, Some(page.uid()), Some(page.gid())).is_ok() {
        return file.set_permissions(Permissions::from_mode(mode));
    }
    let (group, others) = (mode >> 3 & 0o6, mode & 0o6);
    if own.gid() == page.gid() || group == others {
        return file.set_permissions(Permissions::from_mode(mode));
    }
    if grant_group(file, page.gid(), mode).is_ok() {
        return Ok(());
    }
    // If this process does not belong to the group either, its own group gets the rights of all others.
    let is_in_group = fchown(file, None, Some(page.gid())).is_ok();
    file.set_permissions(Permissions::from_mode(if is_in_group { mode } else { mode & 0o606 | others << 3 }))
}

/// Sets an access control list in which the group bits of `mode` apply to `gid` instead of the file's own group.
fn grant_group(file: &File, gid: u32, mode: u32) -> io::Result<()> {
    // The format is that of `linux/posix_acl_xattr.h`: a version, then a tag, the rights and an id for each entry.
    const VERSION: u32 = 2;
    const OWNER: u16 = 0x01;
    const OWN_GROUP: u16 = 0x04;
    const NAMED_GROUP: u16 = 0x08;
    const MASK: u16 = 0x10;
    const OTHERS: u16 = 0x20;
    let [owner, group, others] = [6, 3, 0].map(|shift| (mode >> shift & 0o6) as u16);
    let mut list = VERSION.to_le_bytes().to_vec();
    for (tag, rights) in
        [(OWNER, owner), (OWN_GROUP, others), (NAMED_GROUP, group), (MASK, group | others), (OTHERS, others)]
    {
        let id = if tag == NAMED_GROUP { gid } else { u32::MAX };
        list.extend_from_slice(&tag.to_le_bytes());
        list.extend_from_slice(&rights.to_le_bytes());
        list.extend_from_slice(&id.to_le_bytes());
    }
    Ok(rustix::fs::fsetxattr(file, "system.posix_acl_access", &list, rustix::fs::XattrFlags::empty())?)
}
