//! Input with more than one reading.

use serde_json::json;

use super::{items, read};

#[test]
fn an_option_names_one_column() {
    for file in ["ID,Price,Price %\na,12.5,5\n", r#"{"ID":"a","Price":12.5,"Price %":5}"#] {
        items(file, &["--ignore", "Price %"]).has(&[json!({"id": "a", "price": 12.5})]);
        items(file, &["--ignore", "price"]).has(&[json!({"id": "a", "price": 5})]);
        items(file, &["--column", "price%=count"])
            .has(&[json!({"id": "a", "price": 12.5, "count": 5})]);
        items(file, &["--column", "Price=count", "--ignore", "Price"]).is_refused("two options");
    }
    items("id,Price\na,1\n", &["--ignore", "Price %"]).has(&[json!({"id": "a", "price": 1})]);
    items("id,Price $,Price €\na,1,2\n", &["--ignore", "price"])
        .is_refused("write its name exactly");
    items("id,#\na,1\n", &["--ignore", ""]).is_refused("no field");
}

#[test]
fn no_missing_key_becomes_the_entity_0() {
    for file in [
        "{}",
        r#"{"account":{"name":"a"}}"#,
        r#"{"account":{"number":null}}"#,
        r#"{"account":{"number":"-"}}"#,
        r#"{"account.number":null}"#,
        r#"{"account.number":""}"#,
        "account\n{}\n",
        "account.number,account.name\n-,a\n",
        "account.number,account.name\n,\n",
    ] {
        read("Opening", file, &["--exact", "--null", "-"]).rejects("the entity's key");
    }
    for file in [r#"{"account":{"number":0}}"#, "account.number\n0\n"] {
        read("Opening", file, &[]).has(&[json!({"account": {}})]);
    }
}

#[test]
fn json_lines_have_the_options_and_checks_of_csv() {
    let file = r#"{"id":123456789012345678901,"price":"1.234","sold":1,"buyer":{"since":"1/2/2024 14:30"}}"#;
    let buyer = json!({"since": "2024-02-01T13:30:00Z"});
    items(file, &["--decimal=comma", "--dates=dmy", "--time-zone=Europe/Berlin"]).has(&[
        json!({"id": "123456789012345678901", "price": 1234, "sold": true, "buyer": buyer}),
    ]);
    items(file, &["--dates=dmy"]).is_refused("--time-zone");
    items(r#"{"id":"a","price":1.234}"#, &["--decimal=comma"])
        .has(&[json!({"id": "a", "price": 1.234})]);
    items(r#"{"id":"a","count":1}"#, &["--set", "count=2"]).rejects("the same field");
    for (file, words) in [
        (r#"{"id":"a","count":0,"count":1}"#, "the same field"),
        (r#"{"id":12.0}"#, "a string or an integer"),
        (r#"{"id":1.2e21}"#, "--allow-exponents"),
        (r#"{"id":"a","buyer":{"name":"x"},"buyer.name":"y"}"#, "two values"),
        ("id,buyer,seller\na,{},{}\n", "one of its fields"),
    ] {
        items(file, &[]).rejects(words);
    }
}

#[test]
fn a_cell_with_two_readings_is_rejected_until_its_option_is_passed() {
    for (cell, words, option, name) in [
        (r"\N", "--null", r"--null=\N", json!(null)),
        ("NULL", "--null", "--null=NULL", json!(null)),
        ("NULL", "--null", "--null=", json!("NULL")),
        ("'98", "--exact", "--exact", json!("'98")),
        (" x", "--exact", "--exact", json!(" x")),
        ("#N/A", "--exact", "--exact", json!("#N/A")),
        (r"C:\new", "--exact=csv", "--exact=csv", json!(r"C:\new")),
        (r"a\nb", "--exact=text", "--exact=text", json!("a\nb")),
    ] {
        let file = format!("id\tname\na\t{cell}\n");
        let first = items(&file, &[]);
        first.rejects(words);
        for file in [file, first.rejected] {
            items(&file, &[option]).has(&[json!({"id": "a", "name": name})]);
        }
    }
    items("id,data\na,0x00FF10\n", &[]).rejects("--exact");
    items("id,tags\na,{x}\nb,y\n", &[]).rejects("--exact");
    for cell in ["x\\\ny\t1", "x\ry\t1", "\"x\""] {
        items(&format!("id\tname\na\t{cell}\n"), &[]).is_refused("--exact=text");
    }
}

#[test]
fn quotes_make_a_text_of_a_mark_for_null_unless_every_cell_has_them() {
    let all = "\"id\",\"name\"\n\"a\",\"NULL\"\n";
    items(all, &[]).rejects("--null");
    items(all, &["--null=NULL"]).has(&[json!({"id": "a"})]);
    items(&format!("{all}\"b\",NULL\n"), &["--null=NULL"])
        .has(&[json!({"id": "a", "name": "NULL"}), json!({"id": "b"})]);
    items("id,added\na,\"0000-00-00\"\n", &["--null=0000-00-00"]).has(&[json!({"id": "a"})]);
    items("id,name\n\\N,a\\nb\n", &["--exact", "--null="])
        .has(&[json!({"id": r"\N", "name": r"a\nb"})]);
}

#[test]
fn errors_of_formulas_are_known_by_their_shape() {
    let named = |name| items(&format!("id,name\na,{name}\n"), &[]);
    for error in
        "#SPILL!|#ÜBERLAUF!|#¿NOMBRE?|#DIV/0 !|#Н/Д|#スピル!|#NV|#####|Err:502|Err :522".split('|')
    {
        named(error).rejects("the error of a formula");
    }
    for name in ["#1", "#FF00AA", "#SALE", "#wow!", "#", "Room:502"] {
        named(name).has(&[json!({"id": "a", "name": name})]);
    }
}

#[test]
fn totals_are_known_by_their_label_or_their_sums() {
    let sheet = |rows: &str| format!("id;name;price\n{}\n", rows.replace('|', "\n"));
    for rows in [
        "a;A;3|b;B;4|Total (2 items);x;9",
        "Итого:;;7|a;A;3|b;B;4",
        "A;A;3|Total général;x;3|B;B;4",
        "A;A;3|B;B;4|Jumla;;7|Printed today",
        "P1;A;3|P2;B;4|Jumla;x;7",
        "A;A;3,15|B;B;4,2|Jumla;x;7,35",
        "A;A;3,15|B;B;4,2|Jumla;;7,35|C;C;1",
    ] {
        items(&sheet(rows), &[]).is_refused("--allow-totals");
        assert!(items(&sheet(rows), &["--allow-totals"]).lines.is_ok());
    }
    for rows in
        ["a;A;100|b;B;200|c;C;300", "a;A;1|b;B;1|c;;2|d;D;1", "Up;A;3|Total Recall;B;4|Soma;C;5"]
    {
        assert!(items(&sheet(rows), &[]).lines.is_ok(), "{rows}");
    }
}

#[test]
fn no_row_is_taken_for_a_title_and_no_header_for_a_row() {
    for (file, words) in [
        ("id,name\na,A\nid,name,price\nb,B,3\n", "line 3: this is another header"),
        ("id;name\na;A\nid,name\nb,B\n", "another header"),
        ("id,name\nID,Price\nb,3\n", "another header"),
        ("id,name\na,A\nid,colour\nb,red\n", "another header"),
        ("id\na\nid\nb\n", "another header"),
        ("a,A\nid,name\nz,Z\n", "line 1: this could be data"),
        ("a\nid\nz\n", "line 1: this could be data"),
    ] {
        items(file, &[]).is_refused(words);
    }
    let titled = "Stock,\nName:,Ada\n\nid,name\na,\"x\r\ny\"\n";
    items(titled, &[]).has(&[json!({"id": "a", "name": "x\r\ny"})]);
    items(titled, &["--exact"]).is_refused("could be data");
    items("id,name,price\na,A\n", &["--exact"]).rejects("3 cells");
}

#[test]
fn backslashes_that_could_all_be_escapes_and_repeated_headers_get_a_warning() {
    let warns = |text: &str, words: &str| {
        items(text, &[]).warnings.iter().any(|warning| warning.contains(words))
    };
    assert!(warns("id,name\na,C:\\\\Data\n", "--exact=text"));
    assert!(!warns("id,name\na,C:\\Data\n", "--exact=text"));
    assert!(warns(r#"{"id":"a","name":"one\\ntwo"}"#, "--exact=text"));
    assert!(!warns(r#"{"id":"a","name":"C:\\Data"}"#, "--exact=text"));
    assert!(warns("id,name\na,x\nid,name\nb,y\n", "first line 3"));
}

#[test]
fn surplus_empty_cells_pass_only_if_all_rows_have_them() {
    items("id,price,count\na,1,50,\nb,2,3\nc,4,\n", &[]).is_refused("this line has 4 cells");
    items("id,price,count\na,1,50,,\nb,2,3,\n", &[]).is_refused("this line has 5 cells");
    items("id,name\na,x,\n\nb,y,\n", &[])
        .has(&[json!({"id": "a", "name": "x"}), json!({"id": "b", "name": "y"})]);
}

#[test]
fn the_footer_of_psql_is_no_row() {
    for file in ["id\na\nb\nc\n(3 rows)\n", "id\na\n(1 row)\n\n", "id|name\na|x\n(1 row)\n"] {
        items(file, &[]).is_refused("psql --csv");
        items(file, &["--exact"]).is_refused("psql --csv");
    }
    items("id\n\"(1 row)\"\n", &["--exact"]).has(&[json!({"id": "(1 row)"})]);
}

#[test]
fn a_named_null_keeps_the_backslashes_in_a_file_with_commas() {
    for exact in ["--exact", "--exact=csv"] {
        items("id,name\na,x\\by\nb,\\N\n", &[exact, "--null", ""])
            .has(&[json!({"id": "a", "name": "x\\by"}), json!({"id": "b", "name": "\\N"})]);
    }
}

#[test]
fn a_line_above_the_header_that_would_be_a_request_needs_an_option() {
    for above in ["a,,,", "a,A"] {
        let file = format!("{above}\nid,name,price,count\nz,,,\n");
        items(&file, &[]).is_refused("--skip-titles");
        items(&file, &["--skip-titles"]).has(&[json!({"id": "z"})]);
    }
    for title in ["Stock", ",Stock", "Stock,\n,"] {
        items(&format!("{title}\nid,name\nz,\n"), &[]).has(&[json!({"id": "z"})]);
    }
}

#[test]
fn a_column_with_a_raw_blob_is_not_decoded() {
    items("id\tdata\na\ttest\nb\thello world\n", &["--exact=text"]).rejects("raw bytes");
    items("id\tdata\na\tAP8Q\\nAA==\n", &["--exact=text"])
        .has(&[json!({"id": "a", "data": "AP8QAA=="})]);
}

#[test]
fn a_reading_that_the_file_cannot_prove_gets_a_warning() {
    let export = "\u{feff}\"id\",\"data\"\r\n\"'=1\",\r\n";
    for (file, words) in [
        ("id,data\na,test\n", "decoded as base64"),
        (export, "--exact=csv"),
        ("id,price\nA,3.3\nB,3.3\nJumla,6.7\nPrinted today\n", "line 4, \"Jumla\""),
        ("id,name,price\nA,x,2\nB,y,4\nWastani,,3\n", "line 4, \"Wastani\""),
        ("id,name,price\nA,x,2\nB,y,4\nJumla,,6\nC,z,1\n", "line 4, \"Jumla\""),
    ] {
        let warnings = items(file, &[]).warnings;
        assert!(warnings.iter().any(|warning| warning.contains(words)), "{file}: {warnings:?}");
    }
    items(export, &["--exact=csv"]).has(&[json!({"id": "'=1"})]);
    let plain_export = export.replace("'=1\",", "a\",\"test\"");
    for file in ["id,data\na,\\x00\n", "id,price\nA,3\nB,9\nC,4\n", &plain_export] {
        assert!(items(file, &[]).warnings.is_empty(), "{file}");
    }
}

#[test]
fn hexadecimal_without_a_prefix_is_not_decoded_as_base64() {
    for options in [&[][..], &["--exact"]] {
        items("id,data\na,deadbeef\n", options).rejects(r"write \x before");
        items("id,data\na,00FF10\nb,none\n", options).rejects(r"write \x before");
        items("id,data\na,NULL\n", options).rejects("--null");
        items("id,data\na,\\xdeadbeef\n", options).has(&[json!({"id": "a", "data": "3q2+7w=="})]);
        items("id,data\na,AAAA\na,aGk=\na,AP8Q\n", options)
            .has(&["AAAA", "aGk=", "AP8Q"].map(|data| json!({"id": "a", "data": data})));
    }
    items(r#"{"id":"a","data":"AAAA"}"#, &[]).has(&[json!({"id": "a", "data": "AAAA"})]);
}

#[test]
fn json_that_may_be_hexadecimal_has_a_warning_at_every_depth() {
    for (message, file, is_doubtful) in [
        ("Item", r#"{"id":"a","data":"deadbeef"}"#, true),
        ("Item", r#"{"id":"a","data":"0x00FF10"}"#, true),
        ("Item", r#"{"id":"a","data":"\\xdeadbeef"}"#, false),
        ("Item", r#"{"id":"deadbeef","data":"3q2+7w=="}"#, false),
        ("Blobs", r#"{"id":"a","all":["aGk=","00ff"]}"#, true),
        ("Blobs", r#"{"id":"a","named":{"k":{"data":"00ff"}}}"#, true),
        ("Blobs", r#"{"id":"a","named":{"k":{"name":"00ff"}}}"#, false),
        ("Blobs", "id,all\na,{00ff}\n", true),
    ] {
        let warnings = read(message, file, &[]).warnings;
        let warns = warnings.iter().any(|warning| warning.contains("if they are hexadecimal"));
        assert_eq!(warns, is_doubtful, "{file}: {warnings:?}");
    }
}
