//! The names of native NVMe multipathing (kernel: admin-guide/nvme-multipath). The namespace
//! `nvme3n1` is then only a head. Its request queues belong to hidden paths, such as `nvme3c0n1`
//! through the controller `nvme0`.

/// Returns the head and the controller of a path, or `None` for any other block device.
pub(crate) fn parse_path(block: &str) -> Option<(String, String)> {
    let (subsystem, rest) = block.strip_prefix("nvme")?.split_once('c')?;
    let (controller, namespace) = rest.split_once('n')?;
    Some((format!("nvme{subsystem}n{namespace}"), format!("nvme{controller}")))
}

/// Returns the paths of `head` among `blocks`.
pub(crate) fn paths(blocks: &[String], head: &str) -> Vec<String> {
    let leads_there = |block: &&String| parse_path(block).is_some_and(|(to, _)| to == head);
    blocks.iter().filter(leads_there).cloned().collect()
}
