//! Uses three nodes through etcd-client.

use etcd_client::*;

type Done = Result<(), Error>;

fn prefix() -> Option<GetOptions> {
    Some(GetOptions::new().with_prefix())
}

async fn put(c: &mut Client, key: &str, value: &str) -> Result<i64, Error> {
    Ok(c.put(key, value, None).await?.header().unwrap().revision())
}

async fn keys(c: &mut Client) -> Done {
    let old = GetOptions::new().with_revision(put(c, "k", "one").await?);
    put(c, "k", "two").await?;
    assert_eq!(c.get("k", None).await?.kvs()[0].version(), 2);
    assert_eq!(c.get("k", Some(old)).await?.kvs()[0].value(), b"one");
    // More calls than a connection has streams, and more bytes than its windows.
    let mut calls = tokio::task::JoinSet::new();
    for i in 0..3300 {
        let mut c = c.clone();
        calls.spawn(async move { put(&mut c, &format!("many/{i}"), &"x".repeat(500)).await });
    }
    for result in calls.join_all().await {
        result?;
    }
    put(c, "many/large", &"x".repeat(1_000_000)).await?;
    let found = c.get("many/", prefix()).await?;
    assert_eq!(found.kvs()[3300].value().len(), 1_000_000);
    let all = DeleteOptions::new().with_prefix();
    assert_eq!(c.delete("many/", Some(all)).await?.deleted(), 3301);
    Ok(())
}

async fn transactions(c: &mut Client) -> Done {
    let create = Txn::new()
        .when([Compare::version("t", CompareOp::Equal, 0)])
        .and_then([TxnOp::put("t", "1", None)])
        .or_else([TxnOp::get("t", None)]);
    assert!(c.txn(create.clone()).await?.succeeded());
    let again = c.txn(create).await?.op_responses();
    assert!(matches!(&again[..], [TxnOpResponse::Get(r)] if r.kvs()[0].value() == b"1"));
    Ok(())
}

async fn watches(c: &mut Client) -> Done {
    let from = WatchOptions::new().with_start_revision(put(c, "w/1", "old").await?);
    let mut stream = c.watch("w/", Some(from.with_prefix().with_prev_key())).await?;
    let created = stream.message().await?.unwrap();
    assert!(created.created());
    let first = stream.message().await?.unwrap();
    assert_eq!(first.events()[0].kv().unwrap().value(), b"old");
    c.delete("w/1", None).await?;
    let second = stream.message().await?.unwrap();
    assert_eq!(second.events()[0].event_type(), EventType::Delete);
    assert_eq!(second.events()[0].prev_kv().unwrap().value(), b"old");
    stream.cancel(created.watch_id()).await?;
    assert!(stream.message().await?.unwrap().canceled());
    Ok(())
}

async fn leases(c: &mut Client) -> Done {
    let id = c.lease_grant(60, None).await?.id();
    c.put("l", "", Some(PutOptions::new().with_lease(id))).await?;
    let (mut keeper, mut answers) = c.lease_keep_alive(id).await?;
    keeper.keep_alive().await?;
    assert_eq!(answers.message().await?.unwrap().ttl(), 60);
    assert_eq!(c.lease_time_to_live(id, None).await?.granted_ttl(), 60);
    c.lease_revoke(id).await?;
    assert_eq!(c.get("l", None).await?.count(), 0);
    assert!(c.lease_keep_alive(id).await.is_err());
    Ok(())
}

async fn locks(c: &mut Client) -> Done {
    let held = c.lock("lock", None).await?;
    let mut other = c.clone();
    let waiter = tokio::spawn(async move { other.lock("lock", None).await });
    while c.get("lock/", prefix()).await?.count() < 2 {}
    assert!(!waiter.is_finished());
    c.unlock(held.key()).await?;
    let next = waiter.await.unwrap()?;
    assert_eq!(c.get("lock/", prefix()).await?.kvs()[0].key(), next.key());
    Ok(())
}

async fn elections(c: &mut Client) -> Done {
    let lease = c.lease_grant(60, None).await?.id();
    let leader = c.campaign("e", "a", lease).await?.take_leader().unwrap();
    let mut seen = c.observe("e").await?;
    assert_eq!(seen.message().await?.unwrap().kv().unwrap().value(), b"a");
    c.proclaim("b", Some(ProclaimOptions::new().with_leader(leader.clone()))).await?;
    assert_eq!(seen.message().await?.unwrap().kv().unwrap().value(), b"b");
    assert_eq!(c.leader("e").await?.kv().unwrap().lease(), lease);
    c.resign(Some(ResignOptions::new().with_leader(leader))).await?;
    assert!(c.leader("e").await.unwrap_err().to_string().contains("election: no leader"));
    Ok(())
}

async fn maintenance(c: &mut Client) -> Done {
    assert_eq!(c.member_list().await?.members().len(), 3);
    assert!(c.status().await?.version().starts_with("3.7."));
    assert!(c.alarm(AlarmAction::Get, AlarmType::None, None).await?.alarms().is_empty());
    c.defragment().await?;
    c.hash().await?;
    assert_eq!(c.hash_kv(2).await?.hash(), c.hash_kv(2).await?.hash());
    let (mut parts, mut size) = (c.snapshot().await?, 0);
    while let Some(part) = parts.message().await? {
        size += part.blob().len();
    }
    assert_eq!(size % 512, 32); // a SHA-256 follows whole sectors
    Ok(())
}

fn main() -> Done {
    let endpoints: Vec<String> = std::env::args().skip(1).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let c = &mut Client::connect(endpoints, None).await?;
        keys(c).await?;
        transactions(c).await?;
        watches(c).await?;
        leases(c).await?;
        locks(c).await?;
        elections(c).await?;
        maintenance(c).await
    })
}
