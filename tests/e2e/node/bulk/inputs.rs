//! Files as people save them, and the files of rejected lines.

use serde_json::json;
use stead_tests::{Host, cart};

use super::{bulk, counts, read, says, write};

const HEADER: &str = "user_id,product_id,name,quantity\n";

#[tokio::test]
async fn a_file_is_read_as_it_was_saved_or_nothing_is_called() {
    let host = Host::with_guest(cart::GUEST).await;
    let tabs = "\u{feff}User ID\tProduct ID\tName\tQuantity\r\nada\t007\tZoë, 5\" tall\t1 200\r\n";
    let saved: [(&[u8], &str); 5] = [
        ("\u{feff}Stock;;;\r\n;;;\r\nQUANTITY;NAME;USER_ID;PRODUCT_ID;\r\n\r\n1.200,00;Zoë, 5\" tall;ada;007;\r\n;;;".as_bytes(), ""),
        (&tabs.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>(), ""),
        (b"userId, productId, name, quantity, note\rada, 007, \"Zo\xeb, 5\"\" tall\", 1.2E+3, x", ""),
        (b"Kunde;name;quantity\nada;Zo\x91, 5\" tall;1.200", "--encoding macintosh --decimal comma --column kunde=user_id --set product_id=007"),
        (r#"{"User ID":"ada","productId":"007","name":"Zoë, 5\" tall","quantity":1200,"x":1}"#.as_bytes(), "--ignore x"),
    ];
    for (content, options) in saved {
        write(&host, "in.txt", content);
        let report = bulk(&host, &format!("ShoppingCart/AddItem in.txt --dry-run {options}"))
            .await
            .ok()
            .json();
        let request =
            json!({"userId": "ada", "productId": "007", "name": "Zoë, 5\" tall", "quantity": 1200});
        assert_eq!(report["requests"], json!([request]));
    }
    write(&host, "in.txt", "user_id,quantity,name\nada,1\nA note\nbob,1");
    assert_eq!(counts(&bulk(&host, "ShoppingCart/AddItem in.txt --dry-run").await), [0, 2, 0, 1]);
    let third = |line: &[u8]| [HEADER.as_bytes(), b"ada,tea,Tea,1\n", line].concat();
    write(&host, "in.txt", third(b"Total,tea,Tea,1"));
    bulk(&host, "ShoppingCart/AddItem in.txt --dry-run --allow-totals").await.ok();
    for (content, words) in [
        (third(b"bob,tea,Tea,1.200"), "can be 1.200 or 1200; pass --decimal"),
        (third(b"bob,1.2E+11,Tea,1"), "line 3: product_id"),
        (third(b"bob,tea,\"Tea,1\neve,tea,Tea,1"), "line 3: a quote is not closed"),
        (third(b"bob,tea,\xd7\xe0\xe9,1"), "--encoding"),
        (third(b"bob,Zo\xc3\xab,Zo\xeb,1"), "line 3: the file is not UTF-8"),
        (third(&[b','; 20_000]), "limit of 20000 cells"),
        (third(b"Total,,,1"), "row of totals"),
        (third(b"ada Total,,,1\nbob,tea,Tea,1"), "--allow-totals"),
        (
            third(b"user_id,name,product_id,quantity\nbob,Tea,tea,1"),
            "line 3: this is another header",
        ),
        (third(&vec![b'a'; 1_100_000]), "longer than the limit"),
        ("user_id,quantty\nada,1".into(), "did you mean quantity"),
        ("user_id,User ID\nada,bob".into(), "the same field"),
        ("user_id,,quantity\nada,tea,1".into(), "no name"),
        ("name,quantity\nTea,1".into(), "the entity's key"),
        ("ada,tea,Tea,1".into(), "no header"),
        ("[{}]".into(), "JSON array"),
        ("PK\x03\x04".into(), "workbook"),
        (Vec::new(), "is empty"),
    ] {
        write(&host, "in.txt", content);
        says(&bulk(&host, "ShoppingCart/AddItem in.txt").await, 2, words);
    }
    assert!(host.cart("ada").await.is_empty());
    assert!(!host.dir().join("in.txt.ShoppingCart.AddItem.progress").exists());
}

#[tokio::test]
async fn cells_fill_bools_enums_messages_lists_and_maps() {
    let host = Host::with_guest("sagas").await;
    let request = json!({
        "id": "g", "closed": true, "kind": "GATE_KIND_ONE_WAY", "place": {"city": "Ulm", "height": 2.5},
        "others": ["GATE_KIND_A"], "tolls": {"car": 3},
    });
    let csv = r#"ID;Closed;Kind;Place.City;place.height;place;others;tolls
        g;WAHR;one way;Ulm;2,5;;a;{"car": 3}
        g;1;1;;;{"city": "Ulm", "height": 2.5};["GATE_KIND_A"];"{""car"": 3}"
        g;Yes;GATE_KIND_ONE_WAY;Ulm;;{"height": 2.5};2;{"car": 3}"#;
    write(&host, "in.csv", csv);
    let report = bulk(&host, "Gates/Set in.csv --dry-run").await.ok().json();
    assert_eq!(report["requests"], json!([request, request, request]));

    for (last, code) in [("place.height", 0), ("place.hieght", 2)] {
        write(
            &host,
            "in.csv",
            format!("id;closed;kind;others;tolls;note;place.city;{last}\ng;1;;;;x;Ulm;2\n"),
        );
        assert_eq!(bulk(&host, "Gates/Set in.csv --dry-run").await.code, code);
    }

    let bad = [
        ("g;maybe", "closed"),
        ("g;2", "closed"),
        ("g;;A-", "kind"),
        ("g;;99", "kind"),
        ("g;;;Ulm", "place"),
        (r#"g;;;{"town": "Ulm"}"#, "place"),
        ("g;;;;a, one way", "others"),
        (r#"g;;;;;{"car": "x"}"#, "tolls"),
    ];
    let lines = bad.map(|it| it.0).join("\n");
    write(&host, "in.csv", format!("id;closed;kind;place;others;tolls\n{lines}\ng;No\n"));
    assert_eq!(counts(&bulk(&host, "Gates/Set in.csv").await), [1, bad.len(), 0, 0]);
    for (line, (_, column)) in read(&host, "in.rejected.csv").lines().skip(1).zip(bad) {
        assert!(line.contains(&format!("{column}: ")), "{line}");
    }
}

#[tokio::test]
async fn rejected_lines_can_be_mended_and_fed_in() {
    let host = Host::with_guest(cart::GUEST).await;
    let csv = format!("{HEADER}csv,=1+1,\"a\nb\",-7\ncsv,tea,,1\ncsv,tea,,1\ncsv,007,,many\n");
    let line = |(product, quantity)| {
        format!(r#"{{"userId":"jsonl","productId":"{product}","quantity":{quantity}}}"#)
    };
    let jsonl = [("=1+1", "-7"), ("tea", "1"), ("tea", "1"), ("007", "many")].map(line).join("\n");
    for (kind, content) in [("csv", csv), ("jsonl", jsonl)] {
        let [input, first, second] =
            ["in", "in.rejected", "in.rejected-2"].map(|it| format!("{it}.{kind}"));
        let feed = async |file: &str| bulk(&host, &format!("ShoppingCart/AddItem {file}")).await;
        write(&host, &input, content);
        says(&feed(&input).await, 3, &first);
        let rejected = read(&host, &first);
        assert!(rejected.contains("the quantity cannot be -7"), "{rejected}");
        assert_eq!(
            rejected.contains(r#""'=1+1""#) && rejected.contains(r#""'007""#),
            kind == "csv"
        );

        write(&host, &first, rejected.replace("-7", "7"));
        assert_eq!(counts(&feed(&input).await), [2, 2, 0, 0]);
        assert_eq!(counts(&feed(&first).await), [1, 1, 0, 0]);
        assert_eq!(read(&host, &second).matches("_reason").count(), 1);
        write(&host, &second, read(&host, &second).replace("many", "3"));
        feed(&second).await.ok();
        assert_eq!(json!(host.cart(kind).await), json!({"=1+1": 7, "tea": 2, "007": 3}));
    }
    let other = Host::with_guest(cart::GUEST).await;
    let words = format!("ShoppingCart/AddItem in.csv --admin-url {}", other.admin.base());
    says(&bulk(&host, &words).await, 3, "another store");
}
