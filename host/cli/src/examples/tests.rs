use super::*;

const TYPES: &str = r#"
    syntax = "proto3";
    import "stead/options.proto";
    message Shelf { string name = 1; int64 number = 2; }
    message Request {
        string user_id = 1 [(stead.entity_key) = true]; Shelf shelf = 2; string note = 3; string page_token = 4;
    }
"#;

fn method(name: &str, verb: &str, path: &str, body: &str) -> api::Method {
    let binding = api::HttpBinding { method: verb.into(), path: path.into(), body: body.into() };
    let http = (!path.is_empty()).then_some(binding).into_iter().collect();
    api::Method { name: name.into(), input_type: "Request".into(), http, ..Default::default() }
}

fn commands(choose: ChooseCalls, methods: &[api::Method], implied_url: &str) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("types.proto"), TYPES).unwrap();
    let pool = DescriptorPool::decode(&*stead_build::describe(dir.path()).unwrap()).unwrap();
    let service =
        api::Service { name: "Cart".into(), methods: methods.into(), ..Default::default() };
    let target = CallTarget { implied_url: implied_url.into(), ..CallTarget::at("http://h:1/") };
    choose(&service, &pool, &target)
}

#[test]
fn a_service_shows_a_call_for_clients_that_only_reads_and_ends() {
    let methods = [
        method("Add", "POST", "/carts/{user_id}", "*"),
        api::Method { internal: true, ..method("Audit", "GET", "/audit", "") },
        api::Method { consumes: true, ..method("Count", "GET", "/count", "") },
        api::Method { server_streams: true, ..method("Watch", "GET", "/live/{user_id}", "") },
        method("Get", "GET", "/carts/{user_id}", ""),
    ];
    assert_eq!(
        commands(first_call, &methods, "http://h:1"),
        [r#"stead call Cart/Get '{"userId":"ada"}'"#, "curl http://h:1/carts/ada"]
    );
    assert_eq!(
        commands(write_and_read, &methods[..4], "http://h:1"),
        [
            r#"curl http://h:1/carts/ada -H 'content-type: application/json' -d '{"note":"note"}'"#,
            "curl -N http://h:1/live/ada"
        ]
    );
    assert!(commands(first_call, &methods[1..3], "http://h:1").is_empty());
}

#[test]
fn stead_call_names_a_host_that_it_would_not_find() {
    assert_eq!(
        commands(first_call, &[method("Add", "", "", "")], USUAL_URL),
        [r#"stead call --url http://h:1 Cart/Add '{"note":"note","userId":"ada"}'"#]
    );
    assert_eq!(beside("https://127.0.0.1:443", "http://shop:7833").unwrap(), "https://shop:443");
    assert_eq!(beside("http://10.0.0.7:1", "http://localhost:2").unwrap(), "http://10.0.0.7:1");
}

#[test]
fn every_template_is_filled_so_that_it_matches() {
    let json = "-H 'content-type: application/json' -d";
    for (verb, path, body, wanted) in [
        ("GET", "/v1/{user_id=users/*}/*/**", "", "http://h:1/v1/users/ada/ada/ada".to_owned()),
        (
            "GET",
            "/a (b)/{shelf.number}:$go",
            "",
            "'http://h:1/a%20%28b%29/1:$go?userId=ada'".into(),
        ),
        ("DELETE", "/{user_id}", "", "-X DELETE 'http://h:1/ada?note=note'".into()),
        ("*", "/{user_id}/{note}", "", "http://h:1/ada/ada".into()),
        ("POST", "/{user_id}", "note", format!(r#"http://h:1/ada {json} '"note"'"#)),
        (
            "PUT",
            "/{user_id}/{note}",
            "shelf",
            format!(r#"-X PUT http://h:1/ada/ada {json} '{{"name":"name","number":1}}'"#),
        ),
    ] {
        let shown = commands(first_call, &[method("Do", verb, path, body)], "http://h:1");
        assert_eq!(shown[1], format!("curl {wanted}"));
    }
    let shown = commands(first_call, &[method("Do", "GET", "/{shelf.name=a/*}", "")], "http://h:1");
    assert_eq!(shown[0], r#"stead call Cart/Do '{"shelf":{"name":"a/ada"},"userId":"ada"}'"#);
}
